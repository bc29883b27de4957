package sockets

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

func TestSocketsAreListedAndGetTheirPushes(t *testing.T) {
	onCluster(t, 2, setup{}, func(_ *testing.T, c *cluster) {
		ann := c.App(0).join("/a/chat?as=ann")
		phone := c.App(1).join("/a/chat?as=bob")
		laptop := c.App(1).join("/a/chat?as=bob")
		c.App(0).wantLists("ann", "ann bob", "ann bob bob")
		ann.send(`{"call":"say","arg":"hi"}`, `{"call":"whisper","arg":"bob"}`)
		ann.want(said("hi"))
		phone.want(said("hi"), said("psst"))
		laptop.want(said("hi"), said("psst"))
	})
}

func TestSocketsOfANodeShareTheJSONOfPushesAndViews(t *testing.T) {
	onCluster(t, 3, setup{}, func(t *testing.T, c *cluster) {
		s := c.App(0)
		var clients []*client
		for i := range 3 * size(100) {
			clients = append(clients, c.App(i%3).connect("/a/board"))
		}
		time.Sleep(3 * time.Second)
		lineEncodings.Store(0)
		var pushes []string
		for i := range 100 {
			s.say(i)
			pushes = append(pushes, said(i))
		}
		settle()
		for _, client := range clients {
			frames := client.take()
			match(t, only("reset", frames), reset)
			match(t, only("push", frames), pushes...)
		}
		equal(t, "encodings of 100 pushes on 3 nodes", lineEncodings.Load(), 300)

		boardEncodings.Store(0)
		for range 2000 {
			must(inMemory.move(t.Context(), s.rooms, "a", step{1}))
			time.Sleep(time.Second / 2000)
		}
		settle()
		for _, client := range clients {
			views := client.take()
			if len(views) < 10 || len(views) > 22 || views[len(views)-1] != boardAt(2100) {
				t.Fatalf("got %v, want 10 to 22 views that end at 2100", views)
			}
		}
		if n := boardEncodings.Load(); n > 3*22 {
			t.Errorf("the view was encoded %d times, want at most 22 on each node", n)
		}
		clients[0].send(`{"call":"write","arg":"not on the board"}`)
		clients[0].want()
	})
}

type slowStore struct {
	*store.Memory
	delay atomic.Int64
}

func (s *slowStore) Commit(ctx context.Context, b driver.Batch) error {
	time.Sleep(time.Duration(s.delay.Swap(0)))
	return s.Memory.Commit(ctx, b)
}

func TestASocketGetsAPushOnlyAfterItsCommit(t *testing.T) {
	db := &slowStore{Memory: store.NewMemory()}
	onNode(t, setup{game: stored, store: db}, func(_ *testing.T, s *server) {
		ann, bob := s.join("/a/chat?as=ann"), s.join("/a/chat?as=bob")
		ann.send(`{"id":1,"call":"say","arg":"fail"}`)
		ann.want(`{"id":1,"problem":{"title":"Unprocessable Entity","status":422,"code":"rejected","detail":"refused"}}`)
		db.delay.Store(int64(2 * time.Second))
		ann.send(`{"call":"say","arg":"hi","key":"k"}`)
		time.Sleep(1850 * time.Millisecond)
		bob.want()
		bob.want(said("hi"))
		ann.send(`{"id":"again","call":"say","arg":"hi","key":"k"}`, `{"call":"say","arg":"ho","key":"k"}`)
		ann.want(said("hi"), `{"id":"again","result":1}`, "key-reused")
		bob.send(`{"call":"say","arg":"his own key","key":"k"}`)
		bob.want(said("his own key"))
	})
}

func TestASlowSocketGetsAResetAndDelaysNobody(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		var clients []*client
		for range 3 + size(7) {
			clients = append(clients, s.join("/a/board", boardAt(0)))
		}
		paused, stalled := clients[0], clients[1]
		paused.pipe.pause.Store(int64(5 * time.Second))
		stalled.pipe.pause.Store(int64(time.Hour))
		var pushes []string
		for i := range 100 { // 10 MB a second, until the queues have overflowed several times
			pushes = append(pushes, fmt.Sprintf("(%d)", i))
			s.say(pushes[i] + strings.Repeat("x", 50_000))
			time.Sleep(5 * time.Millisecond)
		}
		for _, c := range clients[2:] {
			match(t, only("push", c.take()), pushes...)
		}
		time.Sleep(11 * time.Second)
		frames := paused.take()
		views, got := only("view", frames), only("push", frames)
		match(t, only("reset", frames), reset)
		match(t, views[len(views)-1:], boardAt(100))
		match(t, got[len(got)-1:], "(99)")
		equal(t, "stalled", s.Stats().Refused["stalled"], 1)
		equal(t, "open", int(s.Stats().Streams), len(clients)-1)
	})
}

func TestADeletionClosesOnlyTheOpenSockets(t *testing.T) {
	for _, g := range []*game{inMemory, stored} {
		onNode(t, setup{game: g}, func(t *testing.T, s *server) {
			for range 2 {
				ann, bob := s.join("/a/board", boardAt(0)), s.join("/a/chat")
				time.Sleep(time.Minute)
				ann.send(`{"call":"move","arg":{"x":3}}`)
				ann.want(boardAt(3))
				ann.send(`{"id":1,"call":"say","arg":"delete"}`)
				bob.want(said("delete"), `"status":404`, "closed 4404")
				frames := ann.take()
				match(t, only("id", frames), `{"id":1,"result":0}`)
				match(t, frames[len(frames)-2:], `"status":404`, "closed 4404")
			}
		})
	}
}

func TestAViewWithoutAJSONFormClosesItsSockets(t *testing.T) {
	onNode(t, setup{}, func(_ *testing.T, s *server) {
		for _, text := range []string{"unencodable", "panic"} {
			c := s.join("/"+text+"/text", `"value":""`)
			c.send(`{"call":"write","arg":"` + text + `"}`)
			c.want(`"status":500`, "closed 4500")
		}
	})
}
