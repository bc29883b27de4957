package shard

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
)

// counted is an actor that counts and tells each time it has heard n messages.
func counted(n int64, done chan<- struct{}) actor.Start[msg] {
	return func(*actor.Ctx[msg]) (actor.Behavior[msg], error) {
		var heard int64
		return func(*actor.Ctx[msg], msg) error {
			if heard++; heard == n {
				heard = 0
				done <- struct{}{}
			}
			return nil
		}, nil
	}
}

// patient tells n messages and waits while the mailbox is full.
func patient(ref actor.Ref[msg], n int) {
	var m msg = say{From: "bench", N: 1}
	ctx := context.Background()
	for range n {
		for ref.Tell(ctx, m) != nil {
			time.Sleep(50 * time.Microsecond)
		}
	}
}

// A local sharded send is measured beside the plain local send that it is made of.
func BenchmarkTellPlainActor(b *testing.B) {
	b.ReportAllocs()
	sys := actor.NewSystem(actor.Config{Log: slog.New(slog.DiscardHandler)})
	defer func() { _ = sys.Stop(context.Background()) }()
	done := make(chan struct{}, 1)
	ref, err := actor.Spawn(sys, "plain", counted(int64(b.N), done))
	if err != nil {
		b.Fatal(err)
	}
	b.ResetTimer()
	patient(ref, b.N)
	<-done
}

func BenchmarkTellLocalEntity(b *testing.B) {
	b.ReportAllocs()
	done := make(chan struct{}, 1)
	r, stop := benchShell(b, counted(int64(b.N), done))
	defer stop()
	s, err := r.slots.of("#engineering")
	if err != nil {
		b.Fatal(err)
	}
	s.setHost(region.Host{Shard: s.shard, Epoch: protocol.Epoch{Term: 1, N: 1}}, time.Now())
	b.ResetTimer()
	patient(r.ref("#engineering"), b.N)
	<-done
}

// Both in turns, so that what else the machine does falls on both alike; the
// ratio is that of the medians.
func BenchmarkTellEntityOverPlain(b *testing.B) { entityOverPlain(b, false) }

// The same with a ring, whose seat each batch of messages asks for.
func BenchmarkTellEntityOverPlainRing(b *testing.B) { entityOverPlain(b, true) }

func entityOverPlain(b *testing.B, ring bool) {
	const turn = 100_000
	done := make(chan struct{}, 1)
	r, stop := benchShell(b, counted(turn, done))
	defer stop()
	if ring {
		r.options = append(r.options, held())
	}
	s, err := r.slots.of("#engineering")
	if err != nil {
		b.Fatal(err)
	}
	s.setHost(region.Host{Shard: s.shard, Epoch: protocol.Epoch{Term: 1, N: 1}}, time.Now())
	plain, err := actor.Spawn(r.node, "plain", counted(turn, done))
	if err != nil {
		b.Fatal(err)
	}
	measure := func(ref actor.Ref[msg]) float64 {
		begin := time.Now()
		patient(ref, turn)
		<-done
		return float64(time.Since(begin)) / turn
	}
	var plains, entities []float64
	for b.Loop() {
		plains = append(plains, measure(plain))
		entities = append(entities, measure(r.ref("#engineering")))
	}
	slices.Sort(plains)
	slices.Sort(entities)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(plains[len(plains)/2], "plain-ns")
	b.ReportMetric(entities[len(entities)/2], "entity-ns")
	b.ReportMetric(entities[len(entities)/2]/plains[len(plains)/2], "ratio")
}

func BenchmarkTellLocalEntities(b *testing.B) { localEntities(b, false) }

func BenchmarkTellLocalEntitiesRing(b *testing.B) { localEntities(b, true) }

// held is the option of entities whose node has a seat.
func held() actor.Option {
	until := time.Now().Add(time.Hour)
	return actorhook.PauseGate(func() bool { return !time.Now().Before(until) }, nil)
}

// localEntities tells many one message each, so that each message is a batch.
func localEntities(b *testing.B, ring bool) {
	b.ReportAllocs()
	r, stop := benchShell(b, counted(-1, nil))
	defer stop()
	if ring {
		r.options = append(r.options, held())
	}
	var refs []actor.Ref[msg]
	for i := range 10_000 {
		id := fmt.Sprint("#", i)
		s, err := r.slots.of(id)
		if err != nil {
			b.Fatal(err)
		}
		if s.host == nil {
			s.setHost(region.Host{Shard: s.shard, Epoch: protocol.Epoch{Term: 1, N: 1}}, time.Now())
		}
		refs = append(refs, r.ref(id))
		patient(r.ref(id), 1)
	}
	b.ResetTimer()
	for i := range b.N {
		patient(refs[i%len(refs)], 1)
	}
}

// benchShell is a type on a node without a cluster.
func benchShell(b *testing.B, start actor.Start[msg]) (r *shell[msg], stop func()) {
	n := quietWorld(b).start()
	return unplaced(b, n, Type[msg]{Name: "bench", Start: start, Protocol: newProtocol()}), n.gone
}

// quietWorld is a world in real time, without delays.
func quietWorld(t testing.TB) *world {
	return &world{t: t, log: slog.New(slog.DiscardHandler), nodes: map[member.ID]*fakeNode{}}
}

// unplaced starts a type that gets no membership, so that the caller must place its shards.
func unplaced[M any](t testing.TB, n node, declared Type[M]) *shell[M] {
	s := newShell(declared)
	typ, err := s.typ.withDefaults()
	if err == nil {
		err = s.connect(n, typ, nil, s)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}
