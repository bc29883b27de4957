package index

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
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
	phaseReady    phase = "ready"    // the remaining failures are checked from time to time
	phaseDropping phase = "dropping"
)

// mixedVersions is the Version of a record whose rows may have been written by several.
const mixedVersions = "mixed"

// maxRounds is how often phaseFailures waits for an entity before it leaves that out.
const maxRounds = 2

// A record is the stored state of an index, as JSON. One that release 0.5.0 has written lacks some fields.
type record struct {
	Unique    bool            // how its rows are written
	Declarers map[string]bool // by node: whether it declares the index as unique
	Nonce     string          // makes each write differ from all others
	progress

	// Release 0.5.0 lacks these.
	Version  string            `json:",omitempty"` // of the definitions that have written the rows
	Versions map[string]string `json:",omitempty"` // by node
	Rebuild  *phase            `json:",omitempty"` // only in the store; see encode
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
	Unlisted int64     `json:",omitempty"` // further failures
	Blocked  string    `json:",omitempty"` // why the builder cannot go on

	// Release 0.5.0 lacks these.
	Confirmed int64  `json:",omitempty"` // those of Unlisted that are known not to come from an outage
	Rounds    int    `json:",omitempty"` // of phaseFailures
	Stalled   string `json:",omitempty"` // why the current page is repeated

	built bool // a build has finished, and every commit since has maintained the rows
}

// reset makes the index need a build, unless it is being dropped.
func (r *record) reset() {
	if r.Phase != phaseDropping {
		r.progress = progress{Since: time.Now()}
	}
}

// restart begins a build that keeps the index as available as it is.
func (p *progress) restart(now time.Time) {
	if p.Phase != phaseDropping {
		*p = progress{Since: now, Failures: p.Failures, built: p.built}
	}
}

// becomesUnique reports whether d makes a built index unique. Its rows have all keys, so new ones can be checked against them
// while a rebuild makes each row unique.
func (r *record) becomesUnique(d *Definition) bool { return r.built && d.Unique && !r.Unique }

// dropUnique keeps the index readable, since its rows have all keys. A host that still declares it as unique checks
// new keys against them.
func (r *record) dropUnique() {
	r.Unique = false
	r.restart(time.Now())
}

// encode stores a rebuild as a ready index, with its phase in the field Rebuild.
func (r record) encode() ([]byte, error) {
	if r.built && r.Phase != phaseReady {
		r.Rebuild, r.Phase = new(r.Phase), phaseReady
	}
	return json.Marshal(r)
}

// decodeRecord returns the start of a build for a record that is missing or damaged.
func decodeRecord(data []byte, now time.Time) (r record) {
	if err := json.Unmarshal(data, &r); err != nil {
		return record{progress: progress{Since: now}}
	}
	r.built = r.Phase == phaseReady
	if r.built && r.Rebuild != nil {
		r.Phase = *r.Rebuild
	} else if r.built && r.Entity != "" { // release 0.5.0 has dropped the phase
		r.restart(r.Since)
	}
	r.Rebuild = nil
	return r
}

// hasDeclarer is also false if a node that has yet to hear of this one has taken its own version for the only one.
func (r *record) hasDeclarer(node string, d *Definition) bool {
	asUnique, entered := r.Declarers[node]
	counted := r.Version == d.Version || r.Version == mixedVersions
	return entered && counted && asUnique == d.Unique && r.Versions[node] == d.Version
}

// declareVersion follows a node's entry in Declarers.
func (r *record) declareVersion(node, version string) {
	versions := map[string]string{}
	for declarer := range r.Declarers {
		versions[declarer] = r.Versions[declarer]
	}
	versions[node] = version
	maps.DeleteFunc(versions, func(_, version string) bool { return version == "" })
	r.Versions = versions
	if version != r.Version {
		r.Version = mixedVersions
	}
}

// isSound reports whether the index is ready and has no known failure.
func (p progress) isSound() bool { return p.Phase == phaseReady && p.failed() == 0 }

// A page is one step of a build.
type page struct {
	ids         []string // to rewrite
	key, entity string   // where the next page of this phase begins; entity is empty after the last
}

// after returns the progress once a page has been rewritten.
func (p progress) after(done page, failed []failure, now time.Time) progress {
	p.Key, p.Entity, p.Blocked, p.Stalled = append([]byte(nil), done.key...), done.entity, "", ""
	p.replaceFailures(done.ids, failed)
	if p.Phase == phaseEntities {
		p.Done += int64(len(done.ids))
	}
	if p.Phase == phaseFailures && !slices.ContainsFunc(failed, failure.awaitsCodec) {
		p.Rounds++
	}
	awaits := p.Phase == phaseFailures && p.Rounds < maxRounds && slices.ContainsFunc(failed, failure.isPending)
	unconfirmed := !p.built && p.Unlisted > p.Confirmed
	hasNewRoom := p.Phase == phaseReady && p.Unlisted > 0 && fits(slices.Repeat(failed, 2))
	switch {
	case done.entity != "" || awaits:
	case p.Phase == phaseRows:
		p.Phase = phaseEntities
	case p.Phase == phaseEntities && len(p.Failures) > 0:
		p.Phase = phaseFailures
	case unconfirmed || hasNewRoom:
		p.restart(now)
	default:
		p.Phase, p.built = phaseReady, true
	}
	if p.isSound() {
		p.Builder = ""
	}
	return p
}

// describe says what a build is doing, and names some failures.
func (p progress) describe() string {
	const named = 3
	if p.Phase == phaseDropping {
		return "its deletion has not finished"
	}
	parts := []string{printable.Text(cmp.Or(p.Blocked, p.Stalled))}
	if p.Phase != phaseReady && p.Blocked == "" {
		parts = append(parts, fmt.Sprintf("%d entities are indexed", p.Done))
	}
	parts = append(parts, p.problems()[:min(named, len(p.Failures))]...)
	if more := p.failed() - int64(min(named, len(p.Failures))); more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	return strings.TrimPrefix(strings.Join(parts, "; "), "; ")
}
