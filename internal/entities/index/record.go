package index

import (
	"fmt"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/printable"
)

// A phase is how far an index is built. It is stored.
type phase string

const (
	phaseRows     phase = ""         // removes the rows of entities that were deleted without the index
	phaseEntities phase = "entities" // rewrites the entries of every entity
	phaseFailures phase = "failures" // repeats that where it has failed
	phaseReady    phase = "ready"
	phaseDropping phase = "dropping"
)

// The limits of record.Failures.
const (
	maxFailures     = 100
	maxFailureBytes = 512 << 10
)

// A record is the stored state of an index, as JSON.
type record struct {
	Unique    bool            // how its rows are written
	Declarers map[string]bool // by node: whether it declares the index as unique
	Nonce     string          // makes each write differ from all others
	progress
}

// progress is the part of a record that a new build resets.
type progress struct {
	Phase    phase
	Since    time.Time
	Builder  string    `json:",omitempty"` // the node that has taken the build
	Key      []byte    `json:",omitempty"` // of the last row that phaseRows has checked
	Entity   string    `json:",omitempty"` // the last one of the current phase
	Done     int64     `json:",omitempty"` // entities visited in phaseEntities
	Failures []failure `json:",omitempty"`
	Unlisted int64     `json:",omitempty"` // further failures, for which the build starts again
	Blocked  string    `json:",omitempty"` // why the builder cannot go on
}

// A failure is an entity whose entries could not be rewritten.
type failure struct {
	ID     []byte
	Reason string
}

// reset makes the index need a build, unless it is being dropped.
func (r *record) reset() {
	if r.Phase != phaseDropping {
		r.progress = progress{Since: time.Now()}
	}
}

func (r *record) readyAs(unique bool) bool { return r.Phase == phaseReady && r.Unique == unique }

// A page is one step of a build.
type page struct {
	ids         []string // to rewrite
	key, entity string   // where the next page of this phase begins; entity is empty after the last
}

// after returns the progress once a page has been rewritten.
func (p progress) after(done page, failed []failure) progress {
	earlier := p.Failures
	p.Key, p.Entity, p.Failures, p.Blocked = append([]byte(nil), done.key...), done.entity, nil, ""
	if p.Phase != phaseFailures {
		p.list(earlier)
	}
	p.list(failed)
	if p.Phase == phaseEntities {
		p.Done += int64(len(done.ids))
	}
	switch {
	case done.entity != "":
	case p.Phase == phaseRows:
		p.Phase = phaseEntities
	case len(p.Failures) > 0:
		p.Phase = phaseFailures
	case p.Unlisted > 0:
		return progress{Since: p.Since, Builder: p.Builder}
	default:
		p.Phase, p.Builder = phaseReady, ""
	}
	return p
}

func (p *progress) list(failed []failure) {
	size := 0
	for _, f := range p.Failures {
		size += len(f.ID)
	}
	for _, f := range failed {
		size += len(f.ID)
		if len(p.Failures) < maxFailures && size <= maxFailureBytes {
			p.Failures = append(p.Failures, f)
		} else {
			p.Unlisted++
		}
	}
}

// describe says what a build is doing.
func (p progress) describe() string {
	const named = 3
	switch {
	case p.Phase == phaseDropping:
		return "its deletion has not finished"
	case p.Blocked != "":
		return p.Blocked
	case len(p.Failures) == 0:
		return fmt.Sprintf("%d entities are indexed", p.Done)
	}
	failed := int64(len(p.Failures)) + p.Unlisted
	first := p.problems()[:min(named, len(p.Failures))]
	return fmt.Sprintf("%d of %d entities cannot be indexed: %s", failed, max(p.Done, failed), strings.Join(first, "; "))
}

func (p progress) problems() (lines []string) {
	for _, f := range p.Failures {
		lines = append(lines, printable.ID(string(f.ID))+": "+printable.Text(f.Reason))
	}
	return lines
}
