package shard_test

import (
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// A gathered ask is answered with Takes, once its entity has Count of them.
type gathered struct {
	Count int
	Takes time.Duration
	Reply actor.Reply[slowReply]
}

func (m gathered) WithReply(r actor.Reply[slowReply]) any { m.Reply = r; return m }

// A slowReply takes its time to be decoded, as if its codec had to fetch a key.
type slowReply struct{ takes time.Duration }

func (r slowReply) MarshalText() ([]byte, error) { return []byte(r.takes.String()), nil }

func (r *slowReply) UnmarshalText(text []byte) (err error) {
	r.takes, err = time.ParseDuration(string(text))
	time.Sleep(r.takes)
	return err
}

func startGathering(*actor.Ctx[any]) (actor.Behavior[any], error) {
	var waiting []gathered
	return func(c *actor.Ctx[any], m any) error {
		waiting = append(waiting, m.(gathered))
		if len(waiting) < waiting[0].Count {
			return nil
		}
		for _, ask := range waiting {
			_ = ask.Reply.Send(c, slowReply{ask.Takes})
		}
		waiting = nil
		return nil
	}, nil
}

// The replies of one batch hold their node's next requests back. That must end although the batch does not.
func TestASlowDecoderDelaysNoCallToAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const callers = 50
		var homes sync.Map
		c := troupetest.New(t, 3, func(n *troupe.Node) (*shard.Entities[any], error) {
			start := func(c *actor.Ctx[any]) (actor.Behavior[any], error) {
				homes.Store(n.ID(), c.Name())
				return startGathering(c)
			}
			return shard.Join(n, shard.Type[any]{Name: "gather", Start: start, Protocol: wire.MustProtocol[any](wire.Request("ask", gathered{}))})
		})
		ask := func(id any, m gathered) {
			if _, err := actor.AskWithin(t.Context(), c.App(0).Ref(id.(string)), m, time.Minute); err != nil {
				t.Error(err)
			}
		}
		time.Sleep(10 * time.Second)
		for i := range 20 {
			ask(strconv.Itoa(i), gathered{})
		}
		slow, _ := homes.Load(c.Node(1).ID())
		other, _ := homes.Load(c.Node(2).ID())

		var all sync.WaitGroup
		for range callers - 1 {
			all.Go(func() { ask(slow, gathered{Count: callers}) })
		}
		time.Sleep(time.Second)
		all.Go(func() { ask(slow, gathered{Count: callers, Takes: 2 * time.Second}) })
		time.Sleep(100 * time.Millisecond)
		began := time.Now()
		ask(other, gathered{})
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("the call to another node took %v", took)
		}
		all.Wait()
	})
}
