package postgres

import (
	"cmp"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/troupe-go/troupe/internal/storage/marker"
	"github.com/troupe-go/troupe/store"
)

// onlyStates reports whether transactions store nothing but states, results and the entries of
// indexes that are not unique, and depend on no revocation.
func onlyStates(writes []store.Write) bool {
	for i := range writes {
		w := &writes[i]
		unique := slices.ContainsFunc(w.Entries, func(e store.IndexEntries) bool { return e.Unique })
		storesMore := unique || !keepsBinding(w) || !w.Mail.Empty()
		if storesMore || len(w.Revoked) > 0 {
			return false
		}
	}
	return true
}

// A statesInput holds the arguments of journal_apply_states, for a batch that has [onlyStates].
type statesInput struct {
	batch                             *store.Batch
	payload                           []byte
	steps                             []step
	tenures, results, added, replaced stepRows
	heads, promises, markers          rows
	indexed                           []*input // has the index entries of each type

	hints     *stateAddresses
	replacing []int        // the writes of the rows in replaced
	addresses []rowAddress // of their states, once the script has run
}

// stepRows are rows that take locks, so that steps must say when each is applied.
type stepRows struct {
	kind  string // a journal_step_kind
	rows  rows
	count int
}

// A step is one statement, for the rows from low to high. They count from 1.
type step struct {
	kind      string
	low, high int
}

func newStatesInput(b *store.Batch, hints *stateAddresses) *statesInput {
	in := &statesInput{batch: b, hints: hints, payload: make([]byte, 0, dataSize(b.Writes))}
	in.tenures.kind, in.results.kind, in.added.kind, in.replaced.kind = "shards", "results", "added", "replaced"
	tenures, writes := map[string][]store.Tenure{}, map[string][]int{} // by type
	checked := map[store.Promise]bool{}
	for i := range b.Writes {
		w := &b.Writes[i]
		typ := w.Tenure.Shard.Type
		tenures[typ], writes[typ] = append(tenures[typ], w.Tenure), append(writes[typ], i)
		for _, p := range w.Promises {
			if !checked[p] {
				checked[p] = true
				tenures[p.Tenure.Shard.Type] = append(tenures[p.Tenure.Shard.Type], p.Tenure)
				addPromise(&in.promises, i, p)
			}
		}
	}
	for _, typ := range slices.Sorted(maps.Keys(tenures)) {
		in.addType(typ, tenures[typ], writes[typ])
	}
	in.markers = markerRows(b.Writes, &in.payload)
	return in
}

// addType adds the rows of one type, in the order of locks.
func (in *statesInput) addType(typ string, tenures []store.Tenure, writes []int) {
	slices.SortFunc(tenures, func(a, b store.Tenure) int { return cmp.Compare(a.Shard.ID, b.Shard.ID) })
	for _, t := range slices.Compact(tenures) {
		in.next(&in.tenures).text(typ).text(t.Shard.ID).int(int64(t.Epoch.Term)).int(int64(t.Epoch.N))
	}
	all := in.batch.Writes
	slices.SortFunc(writes, func(a, b int) int { return cmp.Compare(all[a].Entity, all[b].Entity) })
	for _, write := range writes {
		w := &all[write]
		for _, i := range sortedBy(w.Results, func(r *store.Result) string { return r.Key }) {
			if r := &w.Results[i]; !marker.IsSharedKey(r.Key) {
				in.next(&in.results).text(typ).text(w.Entity).text(r.Key).int(r.TTL.Milliseconds()).bytes(&in.payload, r.Data)
			}
		}
	}
	entries := &input{ring: store.Ring{Cluster: in.batch.Ring().Cluster, Type: typ}}
	for _, write := range writes {
		in.addState(typ, write)
		entries.addEntries(write, &all[write])
	}
	in.indexed = append(in.indexed, entries)
}

func (in *statesInput) addState(typ string, write int) {
	w := &in.batch.Writes[write]
	s, list := w.Snapshot, &in.added
	if s == nil {
		in.heads.row().text(typ).text(w.Entity).int(w.After)
		return
	}
	if w.After > 0 {
		list, in.replacing = &in.replaced, append(in.replacing, write)
	}
	in.next(list).text(typ).text(w.Entity).int(w.After).int(s.Seq).int(s.Origin).int(int64(s.Checksum)).text(s.Name).
		bytes(&in.payload, s.Data).address(in.hints.find(w).address)
}

// next begins a row that is applied after all earlier ones. Adjacent rows of one kind share a step.
func (in *statesInput) next(list *stepRows) *rows {
	list.count++
	if last := len(in.steps) - 1; last >= 0 && in.steps[last].kind == list.kind {
		in.steps[last].high = list.count
	} else {
		in.steps = append(in.steps, step{list.kind, list.count, list.count})
	}
	return list.rows.row()
}

// addTo appends the statements that follow lockIndexes.
func (in *statesInput) addTo(q *script) {
	var steps rows
	for _, s := range in.steps {
		steps.row().text(s.kind).index(s.low).index(s.high)
	}
	b := in.batch
	q.replication = alwaysWrites // the writer's row in journal_batches
	var tid pgtype.TID
	q.add(`SELECT * FROM journal_apply_states($1)`, argumentList{
		b.Ring().Cluster, b.Writer, number(b.Previous), number(b.Number), in.payload, steps,
		in.tenures.rows, in.results.rows, in.added.rows, in.replaced.rows, in.heads, in.promises, in.markers,
	}).into(&tid).each(func() { in.addresses = append(in.addresses, rowAddress{tid.BlockNumber, tid.OffsetNumber}) })
	for _, e := range in.indexed {
		if len(e.indexes) > 0 {
			q.add(`SELECT journal_apply_entries($1, $2, $3)`, e.batch(), e.payload, group(e.cleared, e.revalued, e.plainKeys, nil))
		}
	}
}
