//go:build full || acceptance

package shard_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// A parcel is a tell, or an ask for its number.
type parcel struct {
	From, N int
	Work    time.Duration    // on node 0; the handler ignores its context
	Padding []byte           // see slowLinks
	Reply   actor.Reply[int] `cbor:"-"`
}

type (
	parcelMsg  interface{ parcel() parcel }
	parcelTell parcel
	parcelAsk  parcel
)

func (m parcelTell) parcel() parcel                  { return parcel(m) }
func (m parcelAsk) parcel() parcel                   { return parcel(m) }
func (m parcelAsk) WithReply(r actor.Reply[int]) any { m.Reply = r; return m }

// slowLinks is a transport whose ordinary lanes each carry 50 large frames a second.
type slowLinks struct{ transport.Transport }

const (
	slowFrame = 256 // bytes
	frameTime = 20 * time.Millisecond
)

func (s slowLinks) Listen(ctx context.Context, c transport.Config, h peerlink.Handler) (transport.Endpoint, error) {
	return s.Transport.Listen(ctx, c, slowReader{h})
}

type slowReader struct{ peerlink.Handler }

func (r slowReader) Receive(from troupe.ID, lane peerlink.Lane, frame []byte) {
	if lane != peerlink.Control && len(frame) >= slowFrame {
		time.Sleep(frameTime)
	}
	r.Handler.Receive(from, lane, frame)
}

// A depot has three nodes and a DeliverWithin of one second. Its entities begin on node 0, and move
// to node 1. Node 2 hosts none.
type depot struct {
	*troupetest.Cluster[*shard.Entities[any]]
	t    *testing.T
	dead atomic.Int64
	sent map[string]int // by entity and sender

	mu      sync.Mutex
	handled map[string]int
	wrong   int // repeated or out of order
}

var depotIDs = []string{"a", "b", "c", "d"}

// inDepots runs f under either authority. edge changes the type on node 2.
func inDepots(t *testing.T, delivery shard.Delivery, f func(*testing.T, *depot), edge ...func(*shard.Type[any])) {
	for name, ring := range map[string]*shard.Ring{"coordinator": nil, "ring": {}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { f(t, newDepot(t, ring, delivery, edge)) })
		})
	}
}

func newDepot(t *testing.T, ring *shard.Ring, delivery shard.Delivery, edge []func(*shard.Type[any])) *depot {
	t.Cleanup(func() { time.Sleep(time.Hour) }) // lets sleeping handlers end
	d, db := &depot{t: t, sent: map[string]int{}, handled: map[string]int{}}, store.NewMemory()
	var started atomic.Int32
	d.Cluster = troupetest.New(t, 3, func(n *troupe.Node) (*shard.Entities[any], error) {
		node := started.Add(1) - 1
		typ := shard.Type[any]{
			Name: "depot", Shards: 8, Role: "host", Ring: ring, Delivery: delivery, DeliverWithin: time.Second, RebalanceEvery: time.Second,
			Protocol: wire.MustProtocol[any](wire.Message("tell", parcelTell{}), wire.Request("ask", parcelAsk{})),
			Start: func(*actor.Ctx[any]) (actor.Behavior[any], error) {
				return func(c *actor.Ctx[any], received any) error {
					m := received.(parcelMsg)
					if node == 0 {
						time.Sleep(m.parcel().Work)
					}
					if ask, ok := m.(parcelAsk); ok {
						return ask.Reply.Send(c, ask.N)
					}
					d.handle(c.Name(), m.parcel())
					return nil
				}, nil
			},
		}
		for i := 0; node == 2 && i < len(edge); i++ {
			edge[i](&typ)
		}
		return shard.Join(n, typ)
	}, func(i int, c *troupe.Config) {
		c.Store, c.DeadLetter = db, func(actor.DeadLetter) { d.dead.Add(1) }
		c.NoFastFailover = true // An eviction would end the moves that are to last.
		c.Transport = slowLinks{c.Transport}
		if i < 2 {
			c.Roles = []string{"host"}
		}
	})
	time.Sleep(5 * time.Second)
	d.must(shard.Drain(t.Context(), d.Node(2), d.Node(1).ID()))
	time.Sleep(5 * time.Second)
	for _, id := range depotIDs {
		for from := range 3 {
			d.eventually(from, id)
		}
	}
	return d
}

// eventually asks an entity until it answers: the first placement may take longer than DeliverWithin.
func (d *depot) eventually(from int, id string) {
	for range 10 {
		if _, err := actor.AskWithin(d.t.Context(), d.App(from).Ref(id), parcelAsk{}, time.Minute); err == nil {
			d.dead.Store(0)
			return
		}
	}
	d.t.Fatalf("%s does not answer node %d", id, from)
}

func (d *depot) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *depot) handle(id string, p parcel) {
	d.mu.Lock()
	defer d.mu.Unlock()
	key := fmt.Sprint(id, p.From)
	d.handled[key]++
	if d.handled[key] != p.N {
		d.wrong++
	}
}

// tell sends n copies of p to each entity.
func (d *depot) tell(from, n int, p parcel) {
	for _, id := range depotIDs {
		for range n {
			key := fmt.Sprint(id, from)
			d.sent[key]++
			p.From, p.N = from, d.sent[key]
			d.must(d.App(from).Ref(id).Tell(d.t.Context(), parcelTell(p)))
		}
	}
}

// move begins to move the entities, all of them unless it is a rebalance.
func (d *depot) move(how string) {
	ctx := d.t.Context()
	d.must(shard.Resume(ctx, d.Node(2), d.Node(1).ID()))
	old := d.Node(0)
	switch how {
	case "drain":
		d.must(shard.Drain(ctx, d.Node(2), old.ID()))
	case "leave":
		go func() { _ = old.Leave(context.Background()) }() // the outcome shows in the messages
	}
}

func (d *depot) expectAllOnce() {
	d.t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	if fmt.Sprint(d.handled) != fmt.Sprint(d.sent) || d.wrong > 0 || d.dead.Load() > 0 {
		d.t.Errorf("handled %v, %d of them repeated or out of order, and %d dead letters; sent %v", d.handled, d.wrong, d.dead.Load(), d.sent)
	}
	if len(d.App(1).Region().Hosted()) == 0 {
		d.t.Error("no shard has moved")
	}
}

func TestSlowDrainIsNotSilence(t *testing.T) {
	for how, work := range map[string]time.Duration{"leave": 12 * time.Second, "drain": 50 * time.Second, "rebalance": 50 * time.Second} {
		for _, delivery := range []shard.Delivery{shard.AtLeastOnce, shard.AtMostOnce} {
			t.Run(fmt.Sprint(how, ", ", delivery), func(t *testing.T) {
				inDepots(t, delivery, func(t *testing.T, d *depot) {
					var asks sync.WaitGroup
					traffic := func(senders ...int) {
						for _, from := range senders {
							d.tell(from, 5, parcel{})
							asks.Go(func() {
								if n, err := actor.AskWithin(t.Context(), d.App(from).Ref("a"), parcelAsk{N: 7}, time.Hour); n != 7 || err != nil {
									t.Errorf("ask of node %d = %d, %v; want 7", from, n, err)
								}
							})
						}
					}
					d.tell(2, 1, parcel{Work: work})
					time.Sleep(100 * time.Millisecond)
					d.tell(0, 5, parcel{})
					traffic(1, 2)
					d.move(how)
					time.Sleep(5 * time.Second)
					traffic(1, 2) // these wait on their senders
					asks.Wait()
					time.Sleep(time.Minute)
					d.expectAllOnce()
				})
			})
		}
	}
}

// The backlog of one shard waits behind that of another.
func TestLongBacklogIsNotSilence(t *testing.T) {
	tier.Need(t, tier.Long)
	for name, c := range map[string]struct {
		how     string
		from, n int
	}{
		"of a third node":            {"drain", 2, 100},
		"of the new host":            {"drain", 1, 100},
		"of the old host":            {"drain", 0, 400},
		"of a leaving host":          {"leave", 0, 100},
		"longer than a host waits":   {"drain", 2, 600},
		"longer than a leave allows": {"leave", 2, 1200},
	} {
		t.Run(name, func(t *testing.T) {
			inDepots(t, shard.AtLeastOnce, func(t *testing.T, d *depot) {
				d.tell(c.from, c.n, parcel{Work: 5 * time.Second, Padding: make([]byte, slowFrame)})
				time.Sleep(time.Duration(len(depotIDs)*c.n) * frameTime)
				d.move(c.how)
				time.Sleep(3 * time.Second)
				d.tell(2, 5, parcel{})
				time.Sleep(2 * time.Minute)
				for waited := 0; waited < 10 && !d.done(); waited++ { // the longest backlog takes 96 s for each time it is sent
					t.Log("the backlog is still arriving")
					time.Sleep(time.Minute)
				}
				d.expectAllOnce()
			})
		})
	}
}

func (d *depot) done() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return fmt.Sprint(d.handled) == fmt.Sprint(d.sent)
}

// Like a released node, the sender does not expect the handoff to take this long.
func TestDrainingHostSendsHeartbeats(t *testing.T) {
	inDepots(t, shard.AtLeastOnce, func(_ *testing.T, d *depot) {
		d.tell(2, 5, parcel{Work: 30 * time.Second})
		d.move("drain")
		time.Sleep(time.Minute)
		d.expectAllOnce()
	}, func(typ *shard.Type[any]) { typ.HandOffTimeout = time.Second })
}

// Node 2 has left, and the others hold copies of its messages.
func TestSlowDrainKeepsTheMessagesOfANodeThatHasLeft(t *testing.T) {
	inDepots(t, shard.AtLeastOnce, func(t *testing.T, d *depot) {
		d.tell(2, 1, parcel{Work: 55 * time.Second})
		d.tell(2, 5, parcel{})
		d.must(d.Leave(2))
		d.must(shard.Resume(t.Context(), d.Node(0), d.Node(1).ID()))
		d.must(shard.Drain(t.Context(), d.Node(0), d.Node(0).ID()))
		time.Sleep(2 * time.Minute)
		d.expectAllOnce()
	})
}

func TestMoveThatCannotEndBecomesSilence(t *testing.T) {
	for fault, within := range map[string]time.Duration{"stuck handler": 85 * time.Second, "dead host": 10 * time.Second} {
		t.Run(fault, func(t *testing.T) {
			inDepots(t, shard.AtLeastOnce, func(t *testing.T, d *depot) {
				ended := make(chan error, 2)
				ask := func() {
					_, err := actor.AskWithin(t.Context(), d.App(2).Ref("a"), parcelAsk{Work: 30 * time.Minute}, time.Hour)
					ended <- err
				}
				go ask()
				time.Sleep(time.Second)
				d.move("drain")
				time.Sleep(5 * time.Second)
				go ask()
				began := time.Now()
				if fault == "dead host" {
					d.Partition(0)
				}
				err := errors.Join(<-ended, <-ended)
				if took := time.Since(began); took > within || !errors.Is(err, shard.ErrUnconfirmed) || !errors.Is(err, shard.ErrHomeless) {
					t.Errorf("the asks ended after %v with %v; want ErrUnconfirmed and ErrHomeless within %v", took, err, within)
				}
			})
		})
	}
}
