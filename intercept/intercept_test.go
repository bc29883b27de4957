package intercept_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

type requestID struct{}

var requestIDs = intercept.Interceptor{
	Send: func(ctx context.Context, m intercept.Message) func(error) {
		if id, ok := ctx.Value(requestID{}).(string); ok {
			m.Metadata["request"] = id
		}
		return nil
	},
	Handle: func(ctx context.Context, m intercept.Message) (context.Context, func(error)) {
		return context.WithValue(ctx, requestID{}, m.Metadata["request"]), nil
	},
}

func Example() {
	ctx := context.WithValue(context.Background(), requestID{}, "r-17")
	node, err := troupe.Start(ctx, troupe.Config{Interceptors: []intercept.Interceptor{requestIDs}, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		panic(err)
	}
	defer node.Kill()
	greeters := entity.InMemory[entity.None]("greeter")
	greet := entity.Method(greeters, "greet", func(_ *entity.None, c entity.Ctx, name string) (string, error) {
		return fmt.Sprint("hello ", name, ", request ", c.Value(requestID{})), nil
	})
	client, err := greeters.Join(node)
	if err != nil {
		panic(err)
	}
	fmt.Println(greet(ctx, client, "a", "Ann"))
	// Output: hello Ann, request r-17 <nil>
}

type note struct{ Text, Padding string }

// A recorder notes the request ID that each text was handled with, and that its Go function saw.
type recorder struct{ seen sync.Map }

func (r *recorder) handle(c *actor.Ctx[note], m note) error {
	if m.Text == "" {
		return nil
	}
	time.Sleep(100 * time.Millisecond)
	inHandler := c.Value(requestID{})
	c.Go(func(ctx context.Context) note {
		time.Sleep(150 * time.Millisecond)
		r.seen.Store(m.Text, fmt.Sprint([]any{inHandler, ctx.Value(requestID{})}))
		return note{}
	})
	return nil
}

func (r *recorder) start(c *actor.Ctx[note]) (actor.Behavior[note], error) {
	if c.Name() < "3" {
		return r.handle, nil
	}
	return actor.Loop(func(in *actor.Inbox[note]) error {
		for {
			m, err := in.Next(in)
			if err != nil {
				return err
			}
			_ = r.handle(in.Ctx, m)
		}
	})(c)
}

type cluster = troupetest.Cluster[*shard.Entities[note]]

func (r *recorder) cluster(t *testing.T, d shard.Delivery, intercepting int) *cluster {
	typ := shard.Type[note]{Name: "notes", Start: r.start, Protocol: wire.MustProtocol[note](wire.Message("note", note{})), Delivery: d}
	c := troupetest.New(t, 3, func(n *troupe.Node) (*shard.Entities[note], error) { return shard.Join(n, typ) }, func(i int, c *troupe.Config) {
		if i < intercepting {
			c.Interceptors = []intercept.Interceptor{{}, requestIDs}
		}
	})
	time.Sleep(5 * time.Second)
	return c
}

const texts = 150

func text(i int) string { return fmt.Sprint(i, "&=\x00") }

// send gives each message its text as the request ID, except for every fifth.
func send(t *testing.T, c *cluster) {
	for i := range texts {
		ctx := t.Context()
		if i%5 != 0 {
			ctx = context.WithValue(ctx, requestID{}, text(i))
		}
		if err := c.App(0).Ref(fmt.Sprint(i%6)).TellWait(ctx, note{text(i), strings.Repeat("x", i%7*1000)}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Millisecond)
	}
}

func TestMetadataFollowsItsMessage(t *testing.T) {
	for name, tt := range map[string]struct {
		delivery shard.Delivery
		fault    func(*cluster)
	}{
		"handoff":      {shard.AtLeastOnce, func(c *cluster) { _ = c.Leave(1) }},
		"at most once": {shard.AtMostOnce, func(c *cluster) { _ = c.Leave(1) }},
		"crash":        {shard.AtLeastOnce, func(c *cluster) { c.Kill(1) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var r recorder
				c := r.cluster(t, tt.delivery, 3)
				send(t, c)
				tt.fault(c)
				time.Sleep(time.Minute)
				for i := range texts {
					want := fmt.Sprint([]string{text(i), text(i)})
					if i%5 == 0 {
						want = "[ ]"
					}
					if got, _ := r.seen.Load(text(i)); got != want {
						t.Errorf("message %d had %q, want %q", i, got, want)
					}
				}
			})
		})
	}
}

// A node without interceptors has no metadata port, like a released one.
func TestNodesWithoutInterceptorsGetEveryMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r recorder
		c := r.cluster(t, shard.AtLeastOnce, 1)
		send(t, c)
		time.Sleep(time.Minute)
		for i := range texts {
			if _, ok := r.seen.Load(text(i)); !ok {
				t.Errorf("message %d is lost", i)
			}
		}
		if drops, unread := c.App(1).Region().Drops(), c.Node(1).Drops()["port not open"]; len(drops) > 0 || unread > 10 {
			t.Errorf("drops %v, and %d frames for closed ports", drops, unread)
		}
		large := context.WithValue(t.Context(), requestID{}, strings.Repeat("x", intercept.MaxMetadata))
		if err := c.App(0).Ref("a").Tell(large, note{}); !errors.Is(err, intercept.ErrTooLarge) {
			t.Errorf("got %v for oversized metadata", err)
		}
	})
}
