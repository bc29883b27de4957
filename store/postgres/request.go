package postgres

import (
	"cmp"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/storage/marker"
	"github.com/troupe-go/troupe/store/driver"
)

// A request has the attempts of one or more writers as the arguments of journal_apply_all, and divides its outcome among
// them. It does no I/O. Migration 25 defines the types of the arguments, and the order of locks.
type request struct {
	attempts []*attempt // by writer
	cluster  string
	payload  []byte
	bound    column
	indexes  indexLocks
	shards   shardLocks

	parts, events, results                   rows
	bindings, heads, creations               rows
	reads, promises, markers, revocations    rows
	added, replaced, prunings                rows
	acks, cancels, outbox, recalls, inboxes  rows
	cleared, revalued, plainKeys, uniqueKeys rows

	boundShards, newBindings int
	adding, replacing        []*placedWrite // of the rows in added and replaced
	sharedMarkers            []driver.Result
}

// A placedWrite is a write with what the request has assigned to it.
type placedWrite struct {
	*driver.Write
	part, index int   // in request.attempts, and in that attempt's batch
	shard       int64 // see journal_typed_event
	position    int64 // that its events follow
	binding     int   // see journal_expected_head
}

// newRequest sorts the attempts, which must be [independent].
func newRequest(attempts ...*attempt) *request {
	slices.SortFunc(attempts, func(a, b *attempt) int { return strings.Compare(a.batch.Writer, b.batch.Writer) })
	count, size := 0, 0
	for _, a := range attempts {
		count += len(a.batch.Writes)
		size += a.bytes
	}
	r := &request{attempts: attempts, cluster: attempts[0].batch.TypeID().Cluster, payload: make([]byte, 0, size)}
	r.shards.expected = count + count/2 // with those of promises
	writes := make([]placedWrite, 0, count)
	for part, a := range attempts {
		writes = r.place(writes, part)
		r.addPart(a)
		r.addDependencies(a)
		a.mail.addTo(r)
	}
	sorted := make([]*placedWrite, count)
	for i := range writes {
		sorted[i] = &writes[i]
	}
	slices.SortFunc(sorted, func(a, b *placedWrite) int {
		return cmp.Or(strings.Compare(a.Ownership.Shard.Type, b.Ownership.Shard.Type), strings.Compare(a.Entity, b.Entity))
	})
	for _, w := range sorted {
		r.addWrite(w)
	}
	slices.SortStableFunc(r.sharedMarkers, compareKeys)
	for _, m := range slices.CompactFunc(r.sharedMarkers, func(a, b driver.Result) bool { return a.Key == b.Key }) {
		r.addResult(marker.Owner, marker.Owner, m)
	}
	return r
}

func compareKeys(a, b driver.Result) int { return strings.Compare(insertedKey(a), insertedKey(b)) }

// insertedKey returns the key with which a result is inserted. The trigger journal_renew_key removes the prefix of a
// renewal, and replaces the stored row; see migration 24.
func insertedKey(r driver.Result) string {
	if r.Renews {
		return "renew:" + r.Key
	}
	return r.Key
}

// place appends the writes of an attempt.
func (r *request) place(writes []placedWrite, part int) []placedWrite {
	a := r.attempts[part]
	for i := range a.batch.Writes {
		w, plan := placedWrite{Write: &a.batch.Writes[i], part: part, index: i}, &a.plans[i]
		switch {
		case a.locking:
			w.shard, w.position = r.shards.add(w.Ownership, !keepsBinding(w.Write), len(w.Events))
		case plan.shard.unbound > 0:
			w.binding, w.position = r.newBindings+plan.shard.unbound, plan.position
		default:
			w.shard, w.position = plan.shard.binding.id, plan.position
		}
		writes = append(writes, w)
	}
	return writes
}

func (r *request) addPart(a *attempt) {
	row := r.parts.row().text(a.batch.Writer).int(a.previous).int(a.batch.Number)
	if a.locking {
		row.null()
	} else {
		row.int(a.fence)
	}
	row.index(r.boundShards + 1).index(r.boundShards + len(a.bound))
	for _, use := range a.bound {
		r.bound.int(use.binding.id)
	}
	for _, use := range a.unbound {
		r.bindings.row().tenure(*use.tenure).bool(true).text(a.batch.Writer)
	}
	r.boundShards += len(a.bound)
	r.newBindings += len(a.unbound)
	if a.newAt != 0 {
		r.creations.row().text(a.batch.TypeID().Type).int(a.newAt)
	}
}

// addDependencies adds what transactions depend on, besides their own entities.
func (r *request) addDependencies(a *attempt) {
	if !a.transacts {
		return
	}
	for i, read := range a.batch.Reads {
		r.indexes.add(lockOf(r.cluster, read.Type, read.Range.Index), true)
		r.reads.row().index(i).indexRange(&r.payload, read.Type, read.Range).text(hex.EncodeToString([]byte(read.Digest)))
	}
	for i := range a.batch.Writes {
		w := &a.batch.Writes[i]
		for _, p := range w.Promises {
			r.shards.add(p.Ownership, false, 0)
			r.promises.row().index(i).text(driver.CommitKey(p.Name)).text(p.Ownership.Shard.Type).text(p.Entity).int(p.Seq)
		}
		for _, name := range w.Revoked {
			r.revocations.row().index(i).result(w.Ownership.Shard.Type, w.Entity, driver.CommitKey(name))
		}
		if w.EmptyInbox { // see migration 30
			r.revocations.row().index(i).text(w.Ownership.Shard.Type).text(w.Entity).null()
		}
		if a.mayExist {
			r.markers.row().index(i).result(w.Ownership.Shard.Type, w.Entity, driver.CommitKey(w.Transaction))
		}
	}
}

func (r *request) addWrite(w *placedWrite) {
	typ, plan := w.Ownership.Shard.Type, &r.attempts[w.part].plans[w.index]
	if !plan.known {
		r.heads.row().index(w.index).text(typ).text(w.Entity).int(w.After).int(snapshotSeq(w.Write)).index(w.binding)
	}
	for i := range w.Events {
		r.record(&r.events, w, &w.Events[i]).int(w.shard).int(w.position + int64(i) + 1)
	}
	if w.Snapshot != nil {
		writes, list := &r.adding, &r.added
		if plan.address != (rowAddress{}) {
			writes, list = &r.replacing, &r.replaced
		}
		*writes = append(*writes, w)
		r.record(list, w, &w.Snapshot.Record).int(w.Snapshot.Origin).int(w.After).address(plan.address)
	}
	if w.Prune > 0 {
		r.prunings.row().text(typ).text(w.Entity).int(w.After).int(w.Prune)
	}
	for _, c := range plan.cancels {
		r.cancels.row().text(typ).text(w.Entity).text(c.name).int(c.due)
	}
	r.addResults(w)
	r.addEntries(w)
}

// record begins a row of events or snapshots.
func (r *request) record(list *rows, w *placedWrite, record *driver.Record) *rows {
	return list.row().text(w.Ownership.Shard.Type).text(w.Entity).
		int(record.Seq).text(record.Name).int(int64(record.Checksum)).bytes(&r.payload, record.Data)
}

func (r *request) addResults(w *placedWrite) {
	results := w.Results
	if !slices.IsSortedFunc(results, compareKeys) {
		results = slices.SortedStableFunc(slices.Values(results), compareKeys)
	}
	for _, one := range results {
		if marker.IsSharedKey(one.Key) {
			r.sharedMarkers = append(r.sharedMarkers, one)
		} else {
			r.addResult(w.Ownership.Shard.Type, w.Entity, one)
		}
	}
}

func (r *request) addResult(typ, entity string, one driver.Result) {
	r.results.row().text(typ).text(entity).text(insertedKey(one)).int(one.TTL.Milliseconds()).bytes(&r.payload, one.Data)
}

func (r *request) addEntries(w *placedWrite) {
	typ := w.Ownership.Shard.Type
	for _, e := range w.Entries {
		r.indexes.add(lockOf(r.cluster, typ, e.Index), false)
		oldRows, newRows := &r.cleared, &r.plainKeys
		if e.ValueOnly {
			oldRows = &r.revalued
		}
		if e.Unique {
			newRows = &r.uniqueKeys
		}
		valueAt := len(r.payload) + 1
		oldRows.row().text(typ).text(w.Entity).text(e.Index).bytes(&r.payload, e.Value)
		for _, key := range e.Keys {
			newRows.row().index(w.index).text(typ).text(w.Entity).text(e.Index).index(valueAt).index(len(e.Value)).bytes(&r.payload, []byte(key))
		}
	}
}

// addTo appends the request's statement. Running the script fills in the outcome.
func (r *request) addTo(q *script) *outcome {
	more, lists := any(null{}), []rows{
		r.shards.rows(), r.bindings, r.heads, r.creations, r.reads, r.promises, r.markers, r.revocations, r.added, r.replaced, r.prunings,
		r.acks, r.cancels, r.outbox, r.recalls, r.inboxes, r.cleared, r.revalued, r.plainKeys, r.uniqueKeys,
	}
	if mayExist := r.attempts[0].mayExist; mayExist || slices.ContainsFunc(lists, func(list rows) bool { return list != nil }) {
		more = composite{boolean(mayExist), r.indexes.argument(), lists}
	}
	call := functionCall{"journal_apply_all", argumentList{r.cluster, r.payload, r.parts, r.bound, r.events, r.results, more}}
	if r.bindings != nil || r.prunings != nil || r.shards.anyExclusive() {
		call.name = "journal_apply_all_or_wait"
	}
	o := &outcome{locks: r.shards.places}
	q.replication = alwaysWrites // the writer's row in journal_batches
	if r.uniqueKeys == nil {
		q.addCall(`SELECT * FROM $1`, call).raw = o.take
		return o
	}
	// A call that fails returns no row, and its rows name the refused writes. So a later statement rolls it back.
	q.addCall(`SELECT * FROM $1 WHERE kind <> 'undo' OR set_config('troupe.undo', 'on', true) IS NULL`, call).raw = o.take
	q.add(`SELECT journal_undo() WHERE current_setting('troupe.undo', true) = 'on'`)
	return o
}

// divide gives each attempt its part of the outcome. It reads no batch, because its caller may have given up.
func (r *request) divide(o *outcome) {
	for part, a := range r.attempts {
		a.outcome = *o
		if o.verdict != applied {
			continue
		}
		a.fence = max(a.fence, o.fences[part+1])
		o.bound, o.messages, o.firsts = o.bound[len(a.unbound):], o.messages[len(a.mail.messages):], o.firsts[len(a.mail.ordered):]
	}
	if o.verdict == applied {
		for n, w := range append(r.adding, r.replacing...) {
			r.attempts[w.part].plans[w.index].stored = o.addresses[n]
		}
	}
}
