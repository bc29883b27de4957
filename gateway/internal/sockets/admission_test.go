package sockets

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	errBanned   = entity.Error("banned")
	errFull     = entity.Error("full")
	errReplaced = entity.Error("replaced")
)

var admissions atomic.Int64

// guarded declares rooms that admit four players, each once, and any number of connections without a caller.
func guarded(rooms *entity.Type[room]) *game {
	g := declare(rooms)
	g.admits = true
	entity.OnConnect(rooms, func(r *room, c entity.Ctx, p player) error {
		admissions.Add(1)
		seated := strings.Fields(r.Players)
		switch p.Name {
		case "":
		case r.Banned:
			return errBanned
		case "panics":
			panic("on purpose")
		case "hangs":
			<-c.Done()
			return c.Err()
		case "dismissed":
			g.said.To(c, line{"bye"}, p.Name)
			c.Disconnect(c.Connection(), errBanned)
		case "slow":
			r.Players += " slow"
			time.Sleep(15 * time.Second)
		default:
			if len(seated) == 4 && !slices.Contains(seated, p.Name) {
				return errFull
			}
			c.DisconnectCaller(p.Name, errReplaced)
		}
		return nil
	})
	return g
}

var (
	guardedInMemory = guarded(entity.InMemory[room]("room", entity.KeepOnMove()))
	guardedStored   = guarded(entity.Stored[room]("stored-room"))
	guardedGames    = []*game{guardedInMemory, guardedStored}
	allGames        = []*game{guardedInMemory, guardedStored, inMemory, stored}
)

// A laggingStore answers each commit 20 ms after it is durable, so later methods run meanwhile.
type laggingStore struct{ *store.Memory }

func (s laggingStore) Commit(ctx context.Context, b driver.Batch) error {
	defer time.Sleep(20 * time.Millisecond)
	return s.Memory.Commit(ctx, b)
}

// inEach runs a test on three nodes, of which the first hosts no room.
func inEach(t *testing.T, games []*game, test func(t *testing.T, c *cluster, first *server)) {
	for _, g := range games {
		name, _, _ := entityhook.Describe(g.say)
		t.Run(fmt.Sprint(name, " admits=", g.admits), func(t *testing.T) {
			onCluster(t, 3, setup{game: g, firstHost: 1, store: laggingStore{store.NewMemory()}}, func(t *testing.T, c *cluster) {
				c.App(0).room()
				test(t, c, c.App(0))
			})
		})
	}
}

func (s *server) ban(name string) int { return must(s.game.ban(s.t.Context(), s.rooms, "a", name)) }

func hostOf(c *cluster) int { return c.Index(must(entityhook.Locate(c.App(0).rooms, "a"))) }

// Also colyseus/colyseus#678 and #726.
func TestOnlyFourOfTwelveAreLetIn(t *testing.T) {
	inEach(t, guardedGames, func(t *testing.T, c *cluster, s *server) {
		var clients []*client
		for i := range 12 {
			clients = append(clients, c.App(i%3).connect(fmt.Sprint("/a/board?as=p", i)))
			clients[i].send(`{"call":"say","arg":"hi"}`)
		}
		time.Sleep(time.Second)
		s.say("last")
		settle()
		seated := strings.Fields(s.room().Players)
		equal(t, "seats and lines", fmt.Sprint(len(seated), s.room().X), "4 5")
		for i, client := range clients {
			if slices.Contains(seated, fmt.Sprint("p", i)) {
				equal(t, "has heard the last line", slices.Contains(client.take(), said("last")), true)
			} else {
				client.has(`"detail":"full"`, "closed 4422")
			}
		}
	})
}

func TestNothingReachesOrComesFromABannedCaller(t *testing.T) {
	inEach(t, guardedGames, func(t *testing.T, c *cluster, s *server) {
		ann, bob := s.join("/a/chat?as=ann"), s.join("/a/board?as=bob", boardAt(0))
		for range 100 {
			bob.send(`{"call":"move","arg":{"x":1}}`)
		}
		host := c.App(hostOf(c))
		before := host.ban("bob")
		host.say("secret")
		time.Sleep(time.Second)
		equal(t, "changes after the ban", s.room().X-before, 1)
		ann.has(said("secret"))
		frames := bob.take()
		equal(t, "has seen a later view", slices.Contains(frames, boardAt(before+1)), false)
		frames = slices.DeleteFunc(frames, func(f string) bool { return strings.HasPrefix(f, `{"view`) })
		match(t, frames, "notice 0", "notice 1", "notice 2", `"detail":"banned"`, "closed 4403")
		s.connect("/a/board?as=bob").want("banned", "closed 4403")
		s.wantLists("ann", "ann bob", "ann")
	})
}

func TestAViewDoesNotOvertakeAClosure(t *testing.T) {
	g := guarded(entity.InMemory[room]("room"))
	expel := entity.Method(g.Type, "expel", func(r *room, c entity.Ctx, name string) (int, error) {
		for range 100 { // overflows the queue before and after the closure
			g.said(c, line{strings.Repeat("x", 60_000)})
		}
		c.DisconnectCaller(name, errBanned)
		for range r.X {
			g.said(c, line{strings.Repeat("secret", 10_000)})
		}
		r.X += 30
		return 0, nil
	})
	inEach(t, []*game{g}, func(t *testing.T, _ *cluster, s *server) {
		for _, x := range []int{0, 30} {
			bob := s.join("/a/board?as=bob", boardAt(x))
			must(expel(t.Context(), s.rooms, "a", "bob"))
			settle()
			frames := bob.take()
			match(t, only("view", frames))
			match(t, frames[len(frames)-1:], "closed 4403")
			equal(t, "has heard the secret", strings.Contains(fmt.Sprint(frames), "secret"), false)
		}
	})
}

func TestAFailingViewClosesItsSocketAfterThePushes(t *testing.T) {
	inEach(t, []*game{inMemory, stored}, func(_ *testing.T, _ *cluster, s *server) {
		for i := range 10 {
			name := fmt.Sprint("p", i)
			bob := s.join("/a/seat?as="+name, name)
			s.ban(name)
			bob.want("notice 0", "notice 1", "notice 2", "refused", "closed 4422")
		}
	})
}

func TestAFailingPresenceFunctionRefusesOnlyItsCause(t *testing.T) {
	inEach(t, allGames, func(t *testing.T, c *cluster, s *server) {
		refused := []*client{s.connect("/a/chat?as=poison")} // alone at first
		settle()
		var others []*client
		for i := range 10 {
			refused = append(refused, c.App(i%3).connect("/a/chat?as=poison"))
			others = append(others, c.App(i%2).connect("/a/chat"))
		}
		time.Sleep(2 * time.Second)
		s.say("hi")
		for _, other := range others {
			other.want(reset, said("hi"))
		}
		for _, poison := range refused {
			poison.has("refused", "closed 4422")
		}
		equal(t, "open", int(c.App(2).Stats().Streams), 0)
	})
}

func TestCallsWaitUntilTheirSocketIsListedAgain(t *testing.T) {
	inEach(t, allGames, func(t *testing.T, c *cluster, s *server) {
		ann := s.join("/a/chat?as=ann")
		for i := range 20 {
			ann.send(`{"id":1,"call":"move","arg":{"x":1}}`) // refuses a caller who is not listed
			time.Sleep(5 * time.Millisecond)
			if i == 5 {
				c.Kill(hostOf(c)) // between a commit and its answer
			}
		}
		time.Sleep(8 * time.Second)
		match(t, only("id", ann.take()), slices.Repeat([]string{"result"}, 20)...)
		if _, _, durable := entityhook.Describe(s.game.move); durable {
			equal(t, "moves", s.room().X, 20)
		}
		ann.send(`{"id":1,"call":"say","arg":"crash"}`, `{"id":2,"call":"move","arg":{"x":1}}`)
		time.Sleep(8 * time.Second)
		match(t, only("id", ann.take()), "problem", "result")
	})
}

func TestABanHoldsWhenACrashLosesItsClosure(t *testing.T) {
	inEach(t, []*game{guardedStored}, func(t *testing.T, c *cluster, s *server) {
		ann, bob := s.join("/a/chat?as=ann"), s.join("/a/board?as=bob", boardAt(0))
		host := hostOf(c)
		time.AfterFunc(10*time.Millisecond, func() { c.Kill(host) })
		s.ban("bob")
		_ = bob.ws.Write(t.Context(), websocket.MessageText, []byte(`{"call":"say","arg":"back"}`)) // it may be closed
		s.say("secret")
		time.Sleep(3 * time.Second)
		bob.has("banned", "closed 4403")
		equal(t, "lines", s.room().X, 1)
		match(t, only("reset", ann.take()), reset)
	})
}

func TestAdmissionRunsOnceForEachConnection(t *testing.T) {
	inEach(t, guardedGames, func(t *testing.T, c *cluster, s *server) {
		admissions.Store(0)
		var clients []*client
		for range size(100) {
			clients = append(clients, s.join("/a/chat"))
		}
		check(c.Leave(hostOf(c)))
		for range 100 {
			s.say("tick")
		}
		for _, client := range clients {
			client.want(slices.Repeat([]string{"tick"}, 100)...)
		}
		equal(t, "admissions", int(admissions.Load()), len(clients))
	})
}

func TestAMoveWithoutTheStateAdmitsAgain(t *testing.T) {
	inEach(t, []*game{guarded(entity.InMemory[room]("room"))}, func(t *testing.T, c *cluster, s *server) {
		ann, bob := s.join("/a/chat?as=ann"), s.join("/a/chat?as=bob")
		admissions.Store(0)
		check(c.Leave(hostOf(c)))
		bob.send(`{"call":"say","arg":"hi"}`)
		time.Sleep(time.Second)
		ann.want(reset, said("hi"))
		s.wantLists("ann bob")
		equal(t, "admissions", admissions.Load(), 2)
	})
}

// Also colyseus/colyseus#100.
func TestASecondLoginClosesTheFirst(t *testing.T) {
	inEach(t, guardedGames, func(_ *testing.T, c *cluster, s *server) {
		first := s.join("/a/chat?as=ann")
		second := c.App(1).join("/a/chat?as=ann")
		s.say("hi")
		first.want("replaced", "closed 4422")
		second.want(said("hi"))
		s.wantLists("ann")
		s.say("delete")
		second.want(said("delete"), "not-found", "closed 4404")
		s.join("/a/chat?as=ann")
	})
}

// Also colyseus/colyseus#132, #766 and #633, in this order.
func TestAFailedAdmissionLeavesNoTrace(t *testing.T) {
	inEach(t, guardedGames, func(t *testing.T, _ *cluster, s *server) {
		ann := s.join("/a/chat?as=ann")
		s.connect("/a/chat?as=panics").want("not-handled", "closed 4503")
		s.connect("/a/chat?as=dismissed").want(reset, said("bye"), "banned", "closed 4403")
		for _, name := range []string{"slow", "hangs"} {
			late := s.connect("/a/chat?as=" + name)
			time.Sleep(20 * time.Second)
			late.has("not-handled", "closed 4503")
		}
		s.join("/a/chat?as=bob")
		equal(t, "players", s.room().Players, "ann bob")
		ann.has()
	})
}

func TestAConnectionKeepsItsIDAndClosesWithATransaction(t *testing.T) {
	g := guarded(entity.Stored[room]("stored-room"))
	g.write = entity.Method(g.Type, "note", func(r *room, c entity.Ctx, _ string) (int, error) {
		r.Text = string(c.Connection())
		return slices.Index(c.Connections(), c.Connection()), nil
	})
	kick := entity.Method(g.Type, "kick", func(r *room, c entity.Ctx, _ string) (int, error) {
		c.Disconnect("nonsense", errBanned)
		c.Disconnect(entity.ConnectionID(r.Text), errBanned)
		return 0, nil
	})
	g.whisper = entity.Transaction(g.Type, "moderate", func(_ *room, c entity.Ctx, then string) (int, error) {
		n, err := kick(c, g.On(c), "a", "")
		if then == "fail" {
			err = errRefused
		}
		return n, err
	})
	inEach(t, []*game{g}, func(_ *testing.T, c *cluster, s *server) {
		first, second := s.join("/a/chat"), s.join("/a/chat")
		second.send(`{"id":1,"call":"note","arg":""}`)
		second.want(`"result":1`)
		c.Kill(hostOf(c))
		time.Sleep(5 * time.Second)
		moderator := s.join("/b/chat")
		moderator.send(`{"id":1,"call":"moderate","arg":"fail"}`)
		moderator.want("refused")
		second.send(`{"id":1,"call":"move","arg":{"x":1}}`)
		second.want(reset, `"result":1`)
		moderator.send(`{"call":"moderate","arg":""}`)
		second.want("banned", "closed 4403")
		first.want(reset)
	})
}

func TestClosingAConnectionNeedsOnConnect(t *testing.T) {
	g := declare(entity.InMemory[room]("room"))
	g.admits = true
	onNode(t, setup{game: g}, func(t *testing.T, s *server) {
		_, err := g.ban(t.Context(), s.rooms, "a", "bob")
		match(t, []string{fmt.Sprint(err)}, "declare OnConnect")
	})
}

func TestAdmissionFailsClosedWhileOneNodeLacksIt(t *testing.T) {
	for _, tt := range []struct {
		gateway, host *game
		want          []string
	}{
		{stored, guardedStored, []string{"closed 1012"}},
		{guardedStored, stored, []string{"not-handled", "closed 4503"}},
	} {
		onCluster(t, 2, setup{first: tt.gateway, game: tt.host, firstHost: 1}, func(t *testing.T, c *cluster) {
			s := c.App(0)
			s.room()
			bob := s.connect("/a/board?as=bob")
			_ = bob.ws.Write(t.Context(), websocket.MessageText, []byte(`{"call":"say","arg":"hi"}`)) // it may be closed
			s.say("secret")
			time.Sleep(s.Timeout)
			bob.want(tt.want...)
			equal(t, "lines", s.room().X, 1)
			s.wantLists()
		})
	}
}

func TestAnArgumentThatFillsAFrameBetweenNodesIsTooLarge(t *testing.T) {
	for _, g := range allGames {
		onCluster(t, 2, setup{game: g, firstHost: 1, maxFrame: 64 << 10}, func(_ *testing.T, c *cluster) {
			c.App(0).room()
			ann := c.App(0).connect("/a/chat?as=ann")
			settle()
			ann.take()
			for size, want := range map[int]string{60000: `"result":60000`, 65500: `"too-large"`} {
				ann.send(`{"id":1,"call":"write","arg":"` + strings.Repeat("x", size) + `"}`)
				ann.want(want)
			}
		})
	}
}

func TestCallingAViewOnASocketKeepsCachedViews(t *testing.T) {
	inEach(t, allGames, func(t *testing.T, c *cluster, s *server) {
		ann := s.connect("/a/board?as=ann")
		cachedX := func() int {
			settle()
			return must(s.game.state(t.Context(), s.rooms.WithMaxAge(time.Minute), "a", entity.None{})).X
		}
		cachedX()
		c.App(1).say("elsewhere")
		ann.send(`{"id":1,"call":"board"}`)
		equal(t, "after a view", cachedX(), 0)
		ann.send(`{"id":2,"call":"say","arg":"hi"}`)
		equal(t, "after a method", cachedX(), 2)
	})
}
