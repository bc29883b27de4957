//go:build full || acceptance

package loadtest

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/singleton"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// askForever starts an ask without a deadline. The result waits for it, and fails the test if it
// does not end within limit.
func (a *app) askForever(from int, id string, j job) (wait func(limit time.Duration) error) {
	ended := make(chan error, 1)
	go func() {
		_, err := actor.Ask(a.t.Context(), a.App(from).Ref(id), j)
		ended <- err
	}()
	return func(limit time.Duration) error {
		a.t.Helper()
		select {
		case err := <-ended:
			return err
		case <-time.After(limit):
			a.t.Fatalf("the ask has not ended after %v", limit)
			return nil
		}
	}
}

// The host replies during its handoff, and crashes after it with the reply still on the wire.
func TestAskEndsWhenItsReplyIsLostWithAFormerOwner(t *testing.T) {
	lost := map[bool]int{} // by whether it is a ring
	for i := range 2 * shards {
		both(t, func(t *testing.T, a *app) {
			id := entityIn(i/2, 0)
			host := a.host(id)
			from := (host + 1 + i%2) % 3
			wait := a.askForever(from, id, job{Takes: 3 * time.Second})
			time.Sleep(100 * ms)
			go func() { _ = a.Leave(host) }()
			time.Sleep(2800 * ms)
			a.Network().Cut(a.Address(host), a.Address(from))
			time.Sleep(500 * ms)
			a.kill(host)
			switch err := wait(time.Minute); {
			case errors.Is(err, troupe.ErrPeerRemoved) && actor.FateOf(err) == actor.Unknown:
				lost[a.Node(from).Store() != nil]++
				if n := a.App(from).Region().Drops()["reply lost with a former owner"]; n != 1 {
					t.Errorf("%d lost replies were counted, want 1", n)
				}
			case err != nil: // nil: the handoff was interrupted, and the request was redelivered
				t.Error(err)
			}
		})
	}
	if len(lost) != 2 {
		t.Errorf("the reply was not lost under both authorities: %v", lost)
	}
}

// The ask moves with the shard, and the new owner is still working on it when the former one crashes.
func TestAskAtTheNewOwnerOutlivesTheFormerOne(t *testing.T) {
	for offset := 1; offset <= 2; offset++ { // one of the two is the next host
		both(t, func(t *testing.T, a *app) {
			host := a.host(busy)
			from, other := (host+offset)%3, a.elsewhere(host)
			a.tell(from, other, 0, 1, job{Takes: 40 * time.Second})
			a.tell(from, busy, 0, 20, job{Takes: 200 * ms})
			wait := a.askForever(from, busy, job{Calls: []string{other}, Async: true})
			time.Sleep(100 * ms)
			if err := shard.Drain(t.Context(), a.Node(host), a.Node(host).ID()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Second)
			a.kill(host)
			if err := wait(time.Minute); err != nil {
				t.Error(err)
			}
		})
	}
}

// The reply goes back the way that the request has come, so the last host needs no link to the caller.
func TestForwardedAskIsAnsweredThroughItsForwarder(t *testing.T) {
	both(t, func(_ *testing.T, a *app) {
		host := a.host(busy)
		other := a.elsewhere(host)
		last := a.host(other)
		from := 3 - host - last
		a.Network().Cut(a.Address(last), a.Address(from))
		wait := a.askForever(from, busy, job{Forward: other})
		time.Sleep(500 * ms)
		a.kill(last)
		if err := wait(time.Second); err != nil {
			a.t.Error(err)
		}
	})
}

type askFunc = func(context.Context) error

// askPaths starts a recipient of each kind on a node, and returns a way to ask each.
type askPaths struct {
	handled  atomic.Int64
	ring     *shard.Ring
	typ      *entity.Type[int]
	count    entity.Op[int, int, int]
	protocol *wire.Protocol[job]
	first    troupe.ID
}

func (p *askPaths) start(*actor.Ctx[job]) (actor.Behavior[job], error) {
	return func(c *actor.Ctx[job], j job) error {
		p.handled.Add(1)
		return j.Reply.Send(c, troupe.ID{})
	}, nil
}

func (p *askPaths) join(n *troupe.Node) (map[string]askFunc, error) {
	if p.first.IsZero() {
		p.first = n.ID()
	}
	local, err1 := actor.Spawn(n, "local", p.start)
	entities, err2 := shard.Join(n, shard.Type[job]{Name: "worker", Shards: shards, ShardOf: shardOf, Ring: p.ring, Protocol: p.protocol, Start: p.start})
	single, err3 := singleton.Join(n, singleton.Type[job]{Name: "single", Protocol: p.protocol, Start: p.start})
	client, err4 := p.typ.Join(n, entity.Sharding{Ring: p.ring})
	if err := errors.Join(err1, err2, err3, err4, troupe.Serve(n, "served", local, p.protocol)); err != nil {
		return nil, err
	}
	paths := map[string]askFunc{}
	for name, ref := range map[string]actor.Ref[job]{
		"actor": local, "served": troupe.Remote(n, p.first, "served", p.protocol), "shard": entities.Ref(busy), "singleton": single.Ref(),
	} {
		paths[name] = func(ctx context.Context) error { _, err := actor.Ask(ctx, ref, job{}); return err }
		paths[name+" with a timeout"] = func(ctx context.Context) error { _, err := actor.AskWithin(ctx, ref, job{}, time.Minute); return err }
	}
	paths["entity"] = func(ctx context.Context) error { _, err := p.count(ctx, client, "a", 1); return err }
	paths["durable"] = func(ctx context.Context) error { _, err := p.count.CallDurable(ctx, client, "a", 1); return err }
	return paths, nil
}

func TestAskWithAnEndedContextIsNotSent(t *testing.T) {
	eachAuthority(t, func(t *testing.T, ring *shard.Ring) {
		p := &askPaths{ring: ring, typ: entity.Stored[int]("counter"), protocol: wire.MustProtocol[job](wire.Request("job", job{}))}
		p.count = entity.Method(p.typ, "count", func(n *int, _ entity.Ctx, by int) (int, error) {
			p.handled.Add(1)
			*n += by
			return *n, nil
		})
		db := store.NewMemory()
		c := troupetest.New(t, 2, p.join, func(_ int, cfg *troupe.Config) { cfg.Store = db })
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		expired, cancel := context.WithTimeout(t.Context(), 0)
		defer cancel()
		for i := range c.Size() {
			for name, ask := range c.App(i) {
				name = fmt.Sprintf("%s from node %d", name, i)
				if err := ask(t.Context()); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
				for _, ctx := range []context.Context{cancelled, expired} {
					p.handled.Store(0)
					err := ask(ctx)
					time.Sleep(time.Second)
					if n := p.handled.Load(); n != 0 || !errors.Is(err, ctx.Err()) || entity.OutcomeOf(err) != entity.NotHandled {
						t.Errorf("%s: handled %d times; %v: %v", name, n, entity.OutcomeOf(err), err)
					}
				}
			}
		}
	})
}
