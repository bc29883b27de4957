package placement

import (
	"cmp"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// LeastShards, the default, allocates a shard to the region with the fewest, and rebalances until
// counts differ by at most one. It moves only the excess, one round at a time.
//
// If neither limit is set, a round first moves all that regions have beyond one and a half shares.
// While versions differ, it moves only what they have beyond two shares.
type LeastShards struct {
	// AbsoluteLimit is how many shards a round moves at most. Default 100: so many handoffs are
	// done within a few seconds. Negative for one.
	AbsoluteLimit int
	// RelativeLimit is the share of all shards that a round moves at most; one
	// is always allowed. Default 0.1, which is what a tenth node takes over.
	// Negative for one shard.
	RelativeLimit float64
}

// Name is "least-shards".
func (LeastShards) Name() string { return "least-shards" }

// Allocate returns the region with the fewest shards among those of the newest version whose
// members are not leaving. It passes over regions that have about one and a half shares.
func (LeastShards) Allocate(s State, _ string) (region member.ID, ok bool) {
	staying := slices.DeleteFunc(slices.Collect(s.candidates()), candidate.going)
	if len(staying) == 0 {
		return s.mostSuitable()
	}
	full := spareShards + int(maxShares*float64(shardsOf(staying)))/len(staying)
	withRoom := slices.DeleteFunc(staying, func(c candidate) bool { return len(c.Shards) >= full })
	return slices.MinFunc(withRoom, candidate.compare).ID, true
}

// The preference for the newest version ends at maxShares times the mean, plus spareShards for
// rounding.
const (
	maxShares   = 1.5
	spareShards = 2
)

func shardsOf(regions []candidate) (total int) {
	for _, r := range regions {
		total += len(r.Shards)
	}
	return total
}

// Rebalance takes the excess of each region that has more than its share. When no region has too many
// but some have too few, it takes one shard each from regions that can spare it.
//
// It takes a pseudo-random sample, so that a new node gets its share of the busy shards. If both limits
// are set, it takes the oldest shards instead, as Pekko does with those limits.
func (l LeastShards) Rebalance(s State, inProgress []string) []string {
	isHeld := s.Hold() != ""
	s.Impatient = true // only mixed versions yield to a gross excess
	if len(inProgress) > 0 || s.Hold() != "" {
		return nil
	}
	regions := s.ranked()
	// Older versions give first, because the shards of the newest tend to return to it.
	sorting.Stable(regions, func(a, b candidate) int { return a.version.Compare(b.version) })
	total := shardsOf(regions)
	share := (total + len(regions) - 1) / len(regions) // rounded up
	limit := l.limit(total)
	tolerated := int(maxShares * float64(share))
	if isHeld {
		tolerated = 2 * share // a deployment may start all new nodes before an old one leaves
	}
	var gross []string
	if l == (LeastShards{}) {
		gross = l.above(regions, tolerated, total)
	}
	if isHeld || len(gross) > limit {
		return gross
	}
	if excess := l.above(regions, share, limit); len(excess) > 0 {
		return excess
	}
	return l.fillUp(regions, share, limit)
}

func (l LeastShards) limit(total int) int {
	absolute := cmp.Or(l.AbsoluteLimit, 100)
	relative := cmp.Or(l.RelativeLimit, 0.1)
	return max(1, min(int(relative*float64(total)), absolute))
}

// pick returns n shards of a region. The oldest are no fair sample, because busy shards are allocated first.
func (l LeastShards) pick(r candidate, n int) []string {
	if l.AbsoluteLimit != 0 && l.RelativeLimit != 0 {
		return r.Shards[:n]
	}
	return sorting.Collect(slices.Values(r.Shards), func(a, b string) int { return cmp.Compare(r.affinity(a), r.affinity(b)) })[:n]
}

// above is what regions have beyond their share.
func (l LeastShards) above(regions []candidate, share, limit int) []string {
	var moves []string
	for _, r := range regions {
		n := min(len(r.Shards)-share, limit-len(moves))
		if n > 0 {
			moves = append(moves, l.pick(r, n)...)
		}
	}
	return moves
}

// fillUp is one shard of each region with a full share, as many as regions
// with less than a share minus one lack.
func (l LeastShards) fillUp(regions []candidate, share, limit int) []string {
	lack := 0
	for _, r := range regions {
		lack += max(0, share-1-len(r.Shards))
	}
	var moves []string
	for _, r := range regions {
		if len(r.Shards) >= share && len(moves) < min(lack, limit) {
			moves = append(moves, l.pick(r, 1)...)
		}
	}
	return moves
}
