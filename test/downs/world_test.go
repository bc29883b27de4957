//go:build full || acceptance

package downs

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/singleton"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/wire"
)

// distant puts the leases of a store 5 ms away.
type distant struct{ *storetest.Faulty }

func newStore(db store.Store) distant { return distant{storetest.NewFaulty(db)} }

func (d distant) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.LeaseState, error) {
	time.Sleep(5 * time.Millisecond)
	return d.Faulty.Acquire(ctx, name, owner, ttl)
}

func (d distant) Holder(ctx context.Context, name string) (store.LeaseState, error) {
	time.Sleep(5 * time.Millisecond)
	return d.Faulty.Holder(ctx, name)
}

type where struct {
	Reply actor.Reply[string] `cbor:"-"`
}

func (m where) WithReply(r actor.Reply[string]) where { m.Reply = r; return m }

var protocol = wire.MustProtocol[where](wire.Request("where", where{}))

type node struct {
	*troupe.Node
	// owner asks the singleton where it runs.
	owner func(time.Duration) (string, error)
}

type world struct {
	t   *testing.T
	net *transport.Memory
}

func inWorld(t *testing.T, f func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) })
		f(&world{t, transport.NewMemory()})
	})
}

func (w *world) start(name string, cfg troupe.Config) *node {
	cfg.Listen, cfg.Transport, cfg.Insecure, cfg.Log = name+":2552", w.net, true, slog.New(slog.DiscardHandler)
	n, err := troupe.Start(w.t.Context(), cfg)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(n.Kill)
	s, err := singleton.Join(n, singleton.Type[where]{
		Name: "one", Protocol: protocol,
		Start: func(*actor.Ctx[where]) (actor.Behavior[where], error) {
			return func(c *actor.Ctx[where], m where) error { return m.Reply.Send(c, name) }, nil
		},
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return &node{n, func(d time.Duration) (string, error) {
		ctx, cancel := context.WithTimeout(context.Background(), d)
		defer cancel()
		return actor.Ask(ctx, s.Ref(), where{})
	}}
}

func seeds(names ...string) (all []string) {
	for _, n := range names {
		all = append(all, n+":2552")
	}
	return all
}

func (w *world) cut(left, right []string) {
	for _, l := range left {
		for _, r := range right {
			a, b := troupe.Address{Host: l, Port: 2552}, troupe.Address{Host: r, Port: 2552}
			w.net.Cut(a, b)
			w.net.Cut(b, a)
		}
	}
}

func until(limit time.Duration, ok func() bool) bool {
	for end := time.Now().Add(limit); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

func (n *node) isUp() bool {
	self, _ := n.View().SelfMember()
	return self.Status == troupe.Up && n.Err() == nil
}

func (w *world) up(nodes ...*node) {
	w.t.Helper()
	for _, n := range nodes {
		if !until(3*time.Minute, n.isUp) {
			w.t.Fatalf("not Up: %v; why %+v", n, n.Why().Waits)
		}
	}
}

func (n *node) String() string {
	var list []string
	for _, m := range n.View().Members {
		list = append(list, m.Address.Host+":"+m.Status.String())
	}
	return fmt.Sprintf("%s%v paused=%v err=%v", n.ID().Address.Host, list, n.Paused(), n.Err())
}
