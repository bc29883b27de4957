//go:build full || acceptance

package entity_test

import (
	"context"
	"runtime"
	"strconv"
	"testing"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

type (
	purse struct {
		Cents int64
		Owner string
	}
	payment struct{ Cents int64 }
)

type purses struct {
	client  *entity.Client[purse]
	deposit entity.Op[purse, payment, purse]
	read    entity.ViewOp[purse, entity.None, purse]
}

// forEachStorage runs f with one node and a memory store, for each kind of storage.
func forEachStorage(b *testing.B, f func(*testing.B, purses)) {
	for _, storage := range []string{"InMemory", "Stored", "EventSourced"} {
		b.Run(storage, func(b *testing.B) { f(b, startPurses(b, storage)) })
	}
}

func startPurses(b *testing.B, storage string) (p purses) {
	typ := entity.InMemory[purse]("purse")
	switch storage {
	case "Stored":
		typ = entity.Stored[purse]("purse")
	case "EventSourced":
		typ = entity.EventSourced("purse", func(s *purse, e any) { s.Cents += e.(payment).Cents }, entity.Event[payment]("paid"))
	}
	p.deposit = entity.Method(typ, "deposit", func(s *purse, c entity.Ctx, arg payment) (purse, error) {
		if storage == "EventSourced" {
			c.Emit(arg)
		} else {
			s.Cents += arg.Cents
		}
		return *s, nil
	})
	p.read = entity.View(typ, "read", func(s *purse, _ entity.None) (purse, error) { return *s, nil })
	p.client = troupetest.New(b, 1, func(n *troupe.Node) (*entity.Client[purse], error) { return typ.Join(n) },
		func(_ int, c *troupe.Config) { c.Store = store.NewMemory() }).App(0)
	return p
}

func BenchmarkCall(b *testing.B) {
	forEachStorage(b, func(b *testing.B, p purses) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := p.deposit(context.Background(), p.client, "ann", payment{300}); err != nil {
				b.Fatal(err)
			}
		}
	})
}

func BenchmarkView(b *testing.B) {
	forEachStorage(b, func(b *testing.B, p purses) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := p.read(context.Background(), p.client, "ann", entity.None{}); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// BenchmarkIdleEntity reports the heap of an entity that was only read, so the store holds nothing.
func BenchmarkIdleEntity(b *testing.B) {
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // the second empties the pools
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	forEachStorage(b, func(b *testing.B, p purses) {
		before, n := heap(), 0
		for ; b.Loop(); n++ {
			if _, err := p.read(context.Background(), p.client, strconv.Itoa(n), entity.None{}); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric((heap()-before)/float64(n), "B/entity")
	})
}
