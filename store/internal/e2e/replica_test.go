//go:build full || acceptance

package e2e

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/replica"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
)

func TestDurableKeysAreMergedThroughTheStore(t *testing.T) {
	onEveryStore(t, func(t *testing.T, db store.Store) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		// Each node has a network of its own, so only the store connects them.
		start := func(port int) *replica.Key[crdt.GCounter] {
			n, err := troupe.Start(ctx, troupe.Config{
				Listen: fmt.Sprint("127.0.0.1:", port), Transport: transport.NewMemory(), Store: db, Log: slog.New(slog.DiscardHandler),
			})
			must(t, err)
			t.Cleanup(n.Kill)
			k, err := replica.Open[crdt.GCounter](n, "it's; ünïcode", replica.Durable())
			must(t, err)
			return k
		}
		var writes sync.WaitGroup
		for i := range 3 {
			k := start(1 + i)
			for range 100 {
				writes.Go(func() {
					if err := k.Update(ctx, replica.Local, func(w *crdt.Writer, c crdt.GCounter) crdt.GCounter { return c.Add(w, 1) }); err != nil {
						t.Error(err)
					}
				})
			}
		}
		writes.Wait()
		if got, err := start(4).Get(ctx, replica.Local); err != nil || got.Value() != 300 {
			t.Errorf("count = %d, %v; want 300", got.Value(), err)
		}
	})
}
