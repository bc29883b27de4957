//go:build full || acceptance

package shard

import (
	"context"
	"testing"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
)

// The whole way of a tell from one node to an entity of another one, but for the link, by
// both classes of delivery.
func BenchmarkTellThrough(b *testing.B) {
	for _, d := range []Delivery{AtMostOnce, AtLeastOnce} {
		b.Run(d.String(), func(b *testing.B) {
			b.ReportAllocs()
			done := make(chan struct{}, 1)
			near, far := pairOf(b, d, counted(int64(b.N), done))
			s, err := near.slots.of("#engineering")
			if err != nil {
				b.Fatal(err)
			}
			epoch := protocol.Epoch{Term: 1, N: 1}
			t, _ := far.slots.named(s.shard)
			t.setHost(region.Host{Shard: s.shard, Epoch: epoch}, time.Now())
			s.setRoute(region.Route{Shard: s.shard, Home: far.self, Epoch: epoch}, time.Now())
			ref, ctx := near.ref("#engineering"), context.Background()
			var m msg = say{From: "bench", N: 1}
			b.ResetTimer()
			for range b.N {
				if err := ref.TellWait(ctx, m); err != nil {
					b.Fatal(err)
				}
			}
			<-done
		})
	}
}

// pairOf makes two nodes' parts in a type, each the other's only peer.
func pairOf(b *testing.B, d Delivery, start actor.Start[msg]) (near, far *shell[msg]) {
	w := quietWorld(b)
	b.Cleanup(w.end)
	typ := Type[msg]{Name: "bench", Start: start, Protocol: newProtocol(), Delivery: d, Mailbox: 1 << 20}
	return unplaced(b, w.start(), typ), unplaced(b, w.start(), typ)
}
