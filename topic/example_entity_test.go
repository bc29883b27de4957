package topic_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/topic"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// readInBackground gives a topic's messages to handle, beside the actor, until the actor drains or stops.
func readInBackground[M any](c *actor.Ctx[M], news *topic.Topic[string], handle func(string)) error {
	sub, err := news.Subscribe(c)
	if err != nil {
		return err
	}
	ctx := c.UntilDrain()
	c.Background(func() error {
		defer sub.Close()
		for {
			headline, err := sub.Next(ctx)
			switch {
			case err == nil:
				handle(headline)
			case ctx.Err() != nil:
				return nil // An error would fail the actor.
			default:
				return err
			}
		}
	})
	return nil
}

// Ping starts a reader, which replies once it has subscribed.
type Ping struct {
	Reply actor.Reply[bool] `cbor:"-"`
}

func (m Ping) WithReply(r actor.Reply[bool]) Ping { m.Reply = r; return m }

type newsroom struct {
	news    *topic.Topic[string]
	readers *shard.Entities[Ping]
}

func joinNewsroom(node *troupe.Node, handle func(string)) (r newsroom, err error) {
	if r.news, err = topic.Open[string](node, "news"); err != nil {
		return r, err
	}
	r.readers, err = shard.Join(node, shard.Type[Ping]{
		Name: "reader", Protocol: wire.MustProtocol[Ping](wire.Request("ping", Ping{})),
		Start: func(c *actor.Ctx[Ping]) (actor.Behavior[Ping], error) {
			return func(c *actor.Ctx[Ping], m Ping) error { return m.Reply.Send(c, true) }, readInBackground(c, r.news, handle)
		},
	})
	return r, err
}

// An entity reads a subscription with the context of UntilDrain, so that a handoff need not wait for it.
func Example_entity() {
	headlines := make(chan string, 1)
	cluster, err := troupetest.Start(1, func(node *troupe.Node) (newsroom, error) {
		return joinNewsroom(node, func(headline string) { headlines <- headline })
	})
	if err != nil {
		panic(err)
	}
	defer cluster.Close()
	if _, err := actor.Ask(context.Background(), cluster.App(0).readers.Ref("ann"), Ping{}); err != nil {
		panic(err)
	}
	if err := cluster.App(0).news.Publish("tea is served"); err != nil {
		panic(err)
	}
	fmt.Println(<-headlines)
	// Output: tea is served
}

func TestASubscribingEntityDoesNotDelayItsHandoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := troupetest.New(t, 2, func(node *troupe.Node) (newsroom, error) { return joinNewsroom(node, func(string) {}) })
		pingAll := func() (longest time.Duration) {
			for id := range 20 {
				began := time.Now()
				if _, err := actor.Ask(t.Context(), c.App(0).readers.Ref(fmt.Sprint(id)), Ping{}); err != nil {
					t.Fatal(err)
				}
				longest = max(longest, time.Since(began))
			}
			return longest
		}
		pingAll()
		left := make(chan error, 1)
		go func() { left <- c.Leave(1) }()
		for range 200 {
			time.Sleep(100 * time.Millisecond)
			if longest := pingAll(); longest > 2*time.Second {
				t.Errorf("a call waited for %v", longest)
			}
		}
		if err := <-left; err != nil {
			t.Error(err)
		}
	})
}
