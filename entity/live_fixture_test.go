package entity_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

type player string

func (p player) CallerName() string { return string(p) }

type room struct {
	Count   int
	Present string
	Pad     []byte
}

type line struct {
	N   int
	Pad []byte
}

type saying struct {
	To           []string
	Pad          int
	Fails, Panic bool
}

// A chat is a type of rooms with all the live features. Its tests use the room "a".
type chat struct {
	*troupetest.Cluster[*entity.Client[room]]
	t    *testing.T
	db   *testStore
	typ  *entity.Type[room]
	said entity.PushOp[room, line]
	say  entity.Op[room, saying, int]
	show entity.ViewOp[room, entity.None, room]

	activations, cleanups, ticks atomic.Int64
	refusing                     atomic.Bool // the presence function fails

	mu    sync.Mutex
	lists []string // that the presence function has had, without repeats
}

const errRefused = entity.Error("refused")

func newChat(t *testing.T, typ *entity.Type[room]) *chat {
	memory := store.NewMemory()
	a := &chat{t: t, typ: typ, db: &testStore{Memory: memory, commits: storetest.NewFaulty(memory)}, said: entity.Push[line](typ, "said")}
	a.say = entity.Method(typ, "say", func(r *room, c entity.Ctx, s saying) (int, error) {
		a.said(c, line{r.Count + 1, make([]byte, s.Pad)}, s.To...)
		if s.Panic {
			panic("on purpose")
		} else if s.Fails {
			return 0, errRefused
		}
		r.Count++
		return r.Count, nil
	})
	a.show = entity.View(typ, "show", func(r *room, _ entity.None) (room, error) { return room{Count: r.Count, Present: r.Present}, nil })
	tick := entity.Method(typ, "tick", func(*room, entity.Ctx, entity.None) (int64, error) { return a.ticks.Add(1), nil })
	entity.OnActivate(typ, func(_ *room, c entity.Ctx) (func(), error) {
		a.activations.Add(1)
		tick.After(c, "tick", time.Second/5, entity.None{})
		return func() { a.cleanups.Add(1) }, nil
	})
	entity.OnPresence(typ, a.takeList)
	return a
}

func (a *chat) takeList(r *room, _ entity.Ctx, present []player) error {
	if a.refusing.Load() {
		return errRefused
	}
	var names []string
	for _, p := range present {
		if p == "poison" {
			panic("on purpose")
		}
		names = append(names, string(p))
	}
	r.Present = strings.Join(names, " ")
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lists = slices.Compact(append(a.lists, r.Present))
	return nil
}

// history returns the lists so far, and sends no message.
func (a *chat) history() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return strings.Join(a.lists, ",")
}

func (a *chat) list() string {
	all := a.history()
	return all[strings.LastIndex(all, ",")+1:]
}

func keptRooms() *entity.Type[room]   { return entity.InMemory[room]("room", entity.KeepOnMove()) }
func storedRooms() *entity.Type[room] { return entity.Stored[room]("room") }

func keptAndStored(t *testing.T, f func(*testing.T, *chat)) {
	bubble(t, "in memory", func(t *testing.T) { f(t, newChat(t, keptRooms())) })
	bubble(t, "stored", func(t *testing.T) { f(t, newChat(t, storedRooms())) })
}

// start starts three nodes, with the room on the last.
func (a *chat) start(s entity.Sharding) {
	s.Shards, s.RebalanceEvery = 1, -1
	a.Cluster = troupetest.New(a.t, 3, func(n *troupe.Node) (*entity.Client[room], error) { return a.typ.Join(n, s) },
		func(_ int, c *troupe.Config) { c.Store, c.MaxFrame = a.db, 4<<20 })
	time.Sleep(3 * time.Second)
	a.moveTo(2)
}

func (a *chat) moveTo(node int) {
	a.t.Helper()
	moveRoom(a.t, a.App(node), a.Node(node))
}

// moveRoom starts no entity.
func moveRoom[S any](t *testing.T, client *entity.Client[S], to *troupe.Node) {
	t.Helper()
	region := client.Region()
	var err error
	for range 600 {
		if owner, _ := entityhook.Locate(client, "a"); owner == to.ID() {
			return
		}
		err = region.Move(t.Context(), region.ShardOf("a"), to.ID().Address)
		time.Sleep(50 * time.Millisecond)
	}
	t.Fatalf("the room has not moved to %v: %v", to.ID(), err)
}

func (a *chat) mustSay(node int, s saying) {
	a.t.Helper()
	_, err := a.say(a.t.Context(), a.App(node), "a", s)
	equal(a.t, err, nil)
}

func (a *chat) meter(node int) *observe.Meter { return observe.Of(a.Node(node)).Meter("room") }

// A guest is a loop over Listen. It records a reset as 0.
type guest struct {
	t      *testing.T
	leave  context.CancelFunc
	ended  chan error
	paused atomic.Int64 // for so long, at its next chunk

	mu  sync.Mutex
	got []int
}

func (a *chat) listen(client *entity.Client[room], name player) *guest {
	ctx, err := entity.WithCaller(a.t.Context(), name)
	equal(a.t, err, nil)
	ctx, cancel := context.WithCancel(ctx)
	g := &guest{t: a.t, leave: cancel, ended: make(chan error, 1)}
	go func() {
		defer close(g.ended)
		for chunk, err := range a.said.Listen(ctx, client, "a") {
			if err != nil {
				g.ended <- err
				return
			}
			g.mu.Lock()
			g.got = append(g.got, chunk.Value.N)
			g.mu.Unlock()
			time.Sleep(time.Duration(g.paused.Swap(0)))
		}
	}()
	return g
}

func (a *chat) join(node int, name player) *guest {
	defer time.Sleep(100 * time.Millisecond)
	return a.listen(a.App(node), name)
}

func (g *guest) heard() []int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.got)
}

func (g *guest) expect(want ...int) {
	g.t.Helper()
	time.Sleep(300 * time.Millisecond)
	got, same := g.heard(), 0
	for same < min(len(got), len(want)) && got[same] == want[same] {
		same++
	}
	if !slices.Equal(got, want) {
		g.t.Errorf("after %d equal chunks: got %v, want %v", same, got[same:min(len(got), same+10)], want[same:min(len(want), same+10)])
	}
}

// upTo returns the first reset, and the pushes 1 to n.
func upTo(n int) []int {
	all := make([]int, n+1)
	for i := range all {
		all[i] = i
	}
	return all
}
