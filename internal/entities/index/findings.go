package index

import (
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
)

// differenceCountsFor is how long each change of the members repeats a rebuild, since old code may have served the last.
const differenceCountsFor = time.Hour

// findings are what a node's entities and readers have noticed about one index.
type findings struct {
	mu       sync.Mutex
	failures []failure // at most one more than a record lists, which then counts the rest as unlisted
	differed time.Time
}

// report takes the reason of an entity's failure, or "". differed means that the index function may have changed.
func (b *builder) report(id, reason string, differed bool) {
	seen := b.latest.Load()
	if seen.known && !seen.ready || slices.Contains(idsOf(seen.Failures), id) {
		return
	}
	if differed || reason != "" && !seen.mayCount(id) {
		b.findings.add(id, reason, differed)
		wake.Signal(b.woken)
	}
}

func (f *findings) add(id, reason string, differed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if differed {
		f.differed = time.Now()
	}
	if reason != "" && fits(f.failures) && !slices.Contains(idsOf(f.failures), id) {
		f.failures = append(f.failures, newFailure(id, reason))
	}
}

// beyond forgets what a record covers, and returns the rest.
func (f *findings) beyond(p progress) (_ []failure, differed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !p.built {
		f.failures, f.differed = nil, time.Time{}
	}
	f.failures = without(f.failures, func(known failure) bool { return p.mayCount(string(known.ID)) })
	return slices.Clone(f.failures), time.Since(f.differed) < differenceCountsFor
}
