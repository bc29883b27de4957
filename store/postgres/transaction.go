package postgres

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/troupe-go/troupe/store"
)

var _ store.Transactor = (*Store)(nil)

// A typePart has the writes of one type in a batch of transactions. It is one statement.
type typePart struct {
	batch  store.Batch
	places []place // of its writes
}

// A place is that of a write in the whole batch.
type place struct {
	write int
	// ofPromise marks an empty write that only locks and checks the shard of one of that write's promises.
	ofPromise bool
}

// splitByType returns the parts in the order in which all transactions lock them.
func splitByType(b store.Batch) (parts []*typePart) {
	byType := map[string]*typePart{}
	add := func(w store.Write, at place) {
		p := byType[w.Ring().Type]
		if p == nil {
			p = &typePart{batch: store.Batch{Writer: b.Writer, Number: b.Number, Previous: b.Number}}
			byType[w.Ring().Type] = p
		}
		p.batch.Writes, p.places = append(p.batch.Writes, w), append(p.places, at)
	}
	for i, w := range b.Writes {
		add(w, place{write: i})
		for _, p := range w.Promises {
			add(store.Write{Tenure: p.Tenure, Entity: p.Name, Transaction: w.Transaction}, place{write: i, ofPromise: true})
		}
	}
	for _, typ := range slices.Sorted(maps.Keys(byType)) {
		parts = append(parts, byType[typ])
	}
	parts[0].batch.Previous = b.Previous // the first part records the batch
	return parts
}

// inBatch gives the refusals in an error the numbers of the whole batch.
func (p *typePart) inBatch(err error) error {
	refused, ok := errors.AsType[store.Refusals](err)
	if !ok {
		return err
	}
	renumbered := store.Refusals{}
	for i, err := range refused {
		at := p.places[i]
		if at.ofPromise {
			err = cmp.Or[error](renumbered[at.write], store.ErrAborted)
		}
		renumbered[at.write] = err
	}
	return renumbered
}

// CommitAll implements [store.Transactor].
func (s *Store) CommitAll(ctx context.Context, b store.Batch) error {
	if err := b.CheckAll(); err != nil {
		return err
	}
	if refused := (&batchMail{batch: &b}).acknowledgedTwice(); len(refused) > 0 {
		return refused
	}
	err := errOutdated
	if onlyStates(b.Writes) {
		err = s.sendStates(ctx, b)
	}
	for n := 0; n < maxAttempts && errors.Is(err, errOutdated); n++ {
		err = s.sendParts(ctx, b, splitByType(b), n > 0)
	}
	if err == nil || store.Refused(err) {
		return err
	}
	return unknown("commit transactions to", b.Ring().String(), err)
}

// sendStates commits all types in one statement. After errOutdated, sendParts must find the cause.
func (s *Store) sendStates(ctx context.Context, b store.Batch) error {
	q, in := s.limited(b.Timeout), newStatesInput(&b, s.addresses)
	defer q.release()
	lockIndexes(q, in.indexed, b.Reads)
	changed := checkReads(q, b.Ring().Cluster, b.Reads)
	in.addTo(q)
	err := s.data.run(ctx, q)
	switch {
	case err == nil:
		s.addresses.remember(&b, in.replacing, in.addresses)
	case len(changed) > 0 && hasCode(err, codeRefused):
		return changed
	case overtaken(err):
		return errOutdated
	}
	return err
}

func (s *Store) sendParts(ctx context.Context, b store.Batch, parts []*typePart, resultsMayExist bool) error {
	q := s.limited(b.Timeout)
	defer q.release()
	attempts, inputs := make([]*attempt, len(parts)), make([]*input, len(parts))
	for i, p := range parts {
		m := mode{locking: true, mayExist: resultsMayExist, mustUndo: true, addresses: s.addresses}
		attempts[i] = newAttempt(&writerState{last: p.batch.Previous}, &p.batch, newBatchMail(&p.batch, s.hints), m)
		inputs[i] = &attempts[i].in
	}
	lockIndexes(q, inputs, b.Reads)
	changed := checkReads(q, b.Ring().Cluster, b.Reads)
	outcomes := addLocked(q, inputs)
	revoked := checkPromises(q, &b)
	lost := checkRevocations(q, &b)
	addMarkers(q, &b)
	err := s.data.run(ctx, q)
	for _, refused := range []store.Refusals{lost, revoked, changed} {
		if len(refused) > 0 && hasCode(err, codeRefused) {
			return refused
		}
	}
	if failed := slices.IndexFunc(outcomes, func(o outcome) bool { return o.verdict != applied }); failed >= 0 && err != nil {
		return parts[failed].inBatch(s.explain(ctx, attempts[failed], &outcomes[failed], err))
	}
	if hasCode(err, codeUnique) { // all parts were applied, so a shared marker exists
		return s.findMarkers(ctx, &b)
	}
	for i := 0; i < len(parts) && err == nil; i++ {
		err = attempts[i].conclude(&outcomes[i])
	}
	return err
}

// explain turns the error of a part into its refusals, or errOutdated, where it can.
func (s *Store) explain(ctx context.Context, a *attempt, o *outcome, err error) error {
	switch {
	case hasCode(err, codeRefused):
		return cmp.Or(a.conclude(o), err) // without an error, the batch is a repetition
	case hasCode(err, codeUnique):
		return s.findMarkers(ctx, a.batch)
	case overtaken(err):
		return errOutdated
	}
	return err
}

// findMarkers refuses the writes whose marker exists. Without one, another result has existed, which is no error.
// Unlike the commit that was rolled back, this read waits until the standbys have the markers.
func (s *Store) findMarkers(ctx context.Context, b *store.Batch) error {
	ids := make([]store.CommandID, len(b.Writes))
	for i := range b.Writes {
		ids[i] = store.CommandID{Entity: b.Writes[i].Entity, Key: store.CommitKey(b.Writes[i].Transaction)}
	}
	found, err := s.Results(ctx, b.Ring(), ids)
	if err != nil {
		return err
	}
	refused := store.Refusals{}
	for i, r := range found {
		if r.Key != "" {
			refused[i] = store.ErrAborted
		}
	}
	if len(refused) > 0 {
		return refused
	}
	return errOutdated
}
