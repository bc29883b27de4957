package placement

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// While versions are mixed nothing moves but what has lost its holder, which goes to
// the newest; and the answer stays the same while that is carried out.
func TestLeastMovementInARollOut(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		g := Group{Shards: 1 + rnd.IntN(40)}
		runners := []Runner{{Version: "1.10"}, {Version: "1.9"}}
		for range rnd.IntN(5) {
			runners = append(runners, runners[rnd.IntN(2)])
		}
		for i := range runners {
			runners[i].Address, runners[i].Weight = member.Address{Host: "h", Port: i}, float64(1+rnd.IntN(3))
		}
		holders := make([]member.Address, g.Shards)
		for n := range holders {
			holders[n] = member.Address{Host: "h", Port: rnd.IntN(len(runners) + 2)} // two are gone
		}
		homes := LeastMovement{}.Assign(g, runners, holders)
		for _, n := range rnd.Perm(g.Shards) {
			stays := holders[n].Port < len(runners)
			if homes[n].IsZero() || stays && homes[n] != holders[n] || !stays && runners[homes[n].Port].Version != "1.10" {
				t.Fatalf("seed %d: shard %d goes from %v to %v, of %v", seed, n, holders[n], homes[n], runners)
			}
			holders[n] = homes[n]
			if got := (LeastMovement{}).Assign(g, runners, holders); !slices.Equal(got, homes) {
				t.Fatalf("seed %d: when shard %d has moved: %v, want %v as before", seed, n, got, homes)
			}
		}
	}
}
