package flow

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestLostRepeatedAndReorderedFrames(t *testing.T) {
	const messages, limit = 100, 8
	for seed := range uint64(100) {
		rng, now := rand.New(rand.NewPCG(seed, 0)), time.Unix(1, 0)
		d, r := dispatcher{}, receiver{sources: map[peer]*source{}}
		for seq := range uint64(messages) {
			d.waiting = append(d.waiting, item{seq: seq + 1})
		}
		var network []packet
		for acked, handled, step := 0, 0, 0; acked < messages; step++ {
			now = now.Add(10 * time.Millisecond)
			d.receive(packet{frame: frame{Kind: kindDemand, Window: limit}}, now)
			if network = slices.Concat(network, d.tick(now), d.dispatch()); len(network) > 0 {
				i := rng.IntN(min(len(network), 3))
				p := network[i]
				if rng.IntN(10) > 0 {
					network = slices.Delete(network, i, i+1)
				}
				switch {
				case rng.IntN(5) == 0:
				case p.Kind == kindAck:
					acked += len(d.receive(p, now))
				default:
					network = append(network, r.receive(p, now)...)
				}
			}
			if len(r.ready) > 0 && rng.IntN(5) == 0 {
				p := r.pop()
				if handled++; p.Seq != uint64(handled) {
					t.Fatalf("seed %d: got message %d, want %d", seed, p.Seq, handled)
				}
				network = append(network, r.handled(p))
			}
			if acked > handled || len(r.ready) > limit || step > 100_000 {
				t.Fatalf("seed %d, step %d: %d acknowledged, %d handled, %d ready", seed, step, acked, handled, len(r.ready))
			}
		}
	}
}
