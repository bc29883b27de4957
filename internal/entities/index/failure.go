package index

import (
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/printable"
)

// The limits of record.Failures. Pending failures have the same room again.
const (
	maxFailures     = 100
	maxFailureBytes = 64 << 10 // of the IDs before the last, so that any one fits
)

// A reason begins with its kind, which has no stored field of its own.
const (
	conflictReason = "it has the same key as "
	pendingReason  = "it has not answered"
	codecReason    = pendingReason + ", because the codec is unavailable"
)

// A failure is an entity that shares a unique key, or whose entries could not be written.
type failure struct {
	ID     []byte
	Reason string
}

func newFailure(id, reason string) failure { return failure{[]byte(id), fmt.Sprintf("%.300s", reason)} }

// isPending reports whether nothing is known against the entity.
func (f failure) isPending() bool   { return strings.HasPrefix(f.Reason, pendingReason) }
func (f failure) isConfirmed() bool { return !f.isPending() }
func (f failure) awaitsCodec() bool { return f.Reason == codecReason }
func (f failure) isConflict() bool  { return strings.HasPrefix(f.Reason, conflictReason) }

func (f failure) String() string {
	id, reason := printable.ID(string(f.ID)), printable.Text(f.Reason)
	if other, conflict := strings.CutPrefix(reason, conflictReason); conflict {
		return min(id, other) + " and " + max(id, other) + " have the same key"
	}
	return id + ": " + reason
}

func without(all []failure, drop func(failure) bool) (kept []failure) {
	for _, f := range all {
		if !drop(f) {
			kept = append(kept, f)
		}
	}
	return kept
}

func idsOf(all []failure) (ids []string) {
	for _, f := range all {
		ids = append(ids, string(f.ID))
	}
	return ids
}

func fits(all []failure) bool {
	size := 0
	for _, f := range all[:max(0, len(all)-1)] {
		size += len(f.ID)
	}
	return len(all) <= maxFailures && size <= maxFailureBytes
}

// replaceFailures takes the outcome for some entities. It lists every pending failure.
func (p *progress) replaceFailures(ids []string, failed []failure) {
	p.Failures = without(p.Failures, func(f failure) bool { return slices.Contains(ids, string(f.ID)) })
	for _, f := range failed {
		if f.isPending() || fits(append(without(p.Failures, failure.isPending), f)) {
			p.Failures = append(p.Failures, f)
		} else {
			p.Unlisted++
			p.Confirmed++
		}
	}
}

func (p progress) failed() int64 { return int64(len(p.Failures)) + p.Unlisted }

// missing counts the entities whose entries may be absent. Both sides of a conflict have theirs.
func (p progress) missing() int64 {
	return int64(len(without(p.Failures, failure.isConflict))) + p.Unlisted
}

// mayCount reports whether an entity is, or may be, among the failures.
func (p progress) mayCount(id string) bool {
	return p.Unlisted > 0 || slices.Contains(idsOf(p.Failures), id)
}

func (p progress) problems() (lines []string) {
	for _, f := range p.Failures {
		lines = append(lines, f.String())
	}
	return lines
}

func entityCount(n int64) string {
	if n == 1 {
		return "1 entity"
	}
	return fmt.Sprint(n, " entities")
}
