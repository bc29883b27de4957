package postgres

import (
	"fmt"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/troupe-go/troupe/internal/storage/marker"
)

// A singleWrite is an attempt in the form that journal_apply_one takes. At moderate rates most commits have that form, and the
// arrays and result sets of journal_apply_all would be a fifth of their cost. It does no I/O.
type singleWrite struct {
	*attempt
	written pgtype.TID // not valid if the function has declined the write
}

// asSingleWrite returns nil unless the attempt has only one event or one state, and at most one result, in a bound shard.
func asSingleWrite(a *attempt) *singleWrite {
	w := &a.batch.Writes[0]
	usual := len(a.plans) == 1 && len(a.bound) == 1 && !a.mayExist && w.NewAt == 0
	oneRecord := len(w.Events) == 1 && w.Snapshot == nil || len(w.Events) == 0 && w.Snapshot != nil
	ownResult := len(w.Results) == 0 || len(w.Results) == 1 && !marker.IsSharedKey(w.Results[0].Key)
	nothingElse := w.Prune == 0 && len(w.Entries) == 0 && w.Mail.Empty()
	if usual && oneRecord && ownResult && nothingElse {
		return &singleWrite{attempt: a}
	}
	return nil
}

// addTo appends the statement. Migration 29 describes its arguments.
func (s *singleWrite) addTo(q *script) {
	w, plan := &s.batch.Writes[0], &s.plans[0]
	writer := argumentList{s.batch.Writer, number(s.previous), number(s.batch.Number), s.expectedFence(), number(plan.shard.binding.id)}
	entity := argumentList{w.Ownership.Shard.Cluster, w.Ownership.Shard.Type, w.Entity, number(w.After), boolean(plan.known)}
	result := argumentList{null{}, null{}, null{}}
	for _, r := range w.Results {
		result = argumentList{insertedKey(r), number(r.TTL.Milliseconds()), r.Data}
	}
	q.replication = alwaysWrites // the writer's row, or else another request follows
	call := functionCall{"journal_apply_one", argumentList{writer, entity, s.record(), result}}
	q.addCall(`SELECT $1`, call).into(&s.written)
	q.direct = &directCall{call: call, timeout: s.batch.Timeout, result: &s.written}
}

// expectedFence returns the fence at which the binding was last confirmed, or NULL if the writer has seen a later one. The
// function would decline a fence that is outdated, so a writer that loses one shard would need two requests for each other one.
func (s *singleWrite) expectedFence() any {
	if s.fence < s.writer.fence {
		return null{}
	}
	return number(s.fence)
}

func (s *singleWrite) record() argumentList {
	w, plan := &s.batch.Writes[0], &s.plans[0]
	if w.Snapshot == nil {
		e := &w.Events[0]
		return argumentList{number(e.Seq), e.Name, number(e.Checksum), e.Data, number(plan.position + 1), null{}, null{}}
	}
	state, address := w.Snapshot, any(null{})
	if plan.address != (rowAddress{}) {
		address = fmt.Sprintf("(%d,%d)", plan.address.block, plan.address.offset)
	}
	return argumentList{number(state.Seq), state.Name, number(state.Checksum), state.Data, null{}, number(state.Origin), address}
}

// markApplied gives the attempt its outcome.
func (s *singleWrite) markApplied() {
	s.outcome = outcome{verdict: applied}
	s.fence = s.writer.fence // the binding has held at that fence or a later one
	s.plans[0].stored = rowAddress{s.written.BlockNumber, s.written.OffsetNumber}
}
