package engine

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// MaxReadings is the number of views and arguments that an entity's promise covers. The entity
// repeats them all after each command.
const MaxReadings = 16

// A Digest identifies an argument or a result.
type Digest = [sha256.Size]byte

// A Reading is one call of an optimistic view. It is immutable.
type Reading struct {
	View             string
	Argument, Result Digest
	// Repeat runs the call on a state of any incarnation of the entity. It does not panic.
	Repeat func(state any) (Digest, error)
	Bytes  int // that Repeat keeps in memory
}

func (r *Reading) sameCall(other *Reading) bool {
	return r.View == other.View && r.Argument == other.Argument
}

// Promises reports whether an entity has promised a result of a view.
func (j *Journal) Promises(id, view string) bool { return j.promises.has(store.EntityKey(id), view) }

// Promise is [Branch.Promise] outside a branch. It leaves a contradiction to that, because it must not wait for the store.
func (e *Entity) Promise(r *Reading) *driver.Promise {
	g := &e.gate
	if g.phase != loaded || g.usable() != nil {
		return nil
	}
	p, _ := g.promises.covering(g.promiser(), r)
	return p
}

func (s *stream) promiser() promiser { return promiser{s.entity, s.owner.Owned(), s.generation} }

// keepPromise follows each method, before its write can leave the entity. If a promised result has
// changed, it returns only when no transaction can commit with the old one. A restore could undo
// that, so it makes the write depend on the entity's revocations.
func (s *stream) keepPromise(im *image, w *driver.Write) error {
	if !s.promises.used.Load() {
		return nil
	}
	readings, mustRevoke := s.promises.obligations(s.promiser())
	changed := func(r *Reading) bool {
		if deleted := im.seq == im.origin; deleted {
			return true
		}
		result, err := r.Repeat(im.state)
		return err != nil || result != r.Result
	}
	if mustRevoke || slices.ContainsFunc(readings, changed) {
		if err := s.revokePromise(); err != nil {
			return err
		}
	}
	if w.Head() > w.After {
		w.Revoked = s.promises.unprovenRevocations(s.promiser(), w.After)
	}
	return nil
}

func revocationMarkers(names []string) (markers []driver.Result) {
	for _, name := range names {
		markers = append(markers, newMarker(name, nothingApplied, driver.WriterTTL))
	}
	return markers
}

func (s *stream) revokePromise() error {
	return s.owner.Check(revoke(s.actor, s.Journal, []promiser{s.promiser()}))
}

// revoke ends the promises of some entities, which have the same tenure and generation. Its write
// belongs to none of them, because each may have a write of its own on the way to the store.
func revoke(ctx context.Context, j *Journal, entities []promiser) error {
	w := driver.Write{Ownership: entities[0].tenure, Entity: "revocation:" + rand.Text()}
	names := make([][]string, len(entities))
	for i, e := range entities {
		names[i] = j.promises.beginRevocation(e)
		w.Results = append(w.Results, revocationMarkers(names[i])...)
	}
	outcome := make(chan error, 1)
	j.commits.submit(&commit{write: w, bytes: rowCost * len(w.Results), of: j, generation: entities[0].generation, waiter: chanWaiter{ctx, outcome}})
	if err := <-outcome; err != nil {
		return err
	}
	for i, e := range entities {
		j.promises.endRevocation(e, names[i])
	}
	return nil
}

// evictPromises makes room for new promises until the node ends. A failed revocation is repeated in the next round.
func evictPromises(j *Journal) {
	jobs.Job{Every: time.Minute, ForCalls: true}.Run(j.node, func(*jobs.Pass) {
		for tenure, entities := range j.promises.sweep(j.rewinds.generation.Load()) {
			ctx, cancel := context.WithTimeout(j.ctx, storeTimeout)
			err := revoke(ctx, j, entities)
			cancel()
			if errors.Is(err, store.ErrStaleEpoch) {
				j.promises.forgetTenure(tenure)
			}
		}
	})
}
