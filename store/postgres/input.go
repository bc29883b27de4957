package postgres

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/internal/storage/marker"
	"github.com/troupe-go/troupe/store"
)

// An input holds the arguments of journal_apply. Migration 17 defines their types, and the order of locks.
type input struct {
	mode
	ring                                     store.Ring
	writer                                   string
	previous, number                         int64
	fence, newAt                             int64
	bound                                    column
	payload                                  []byte
	tenures, heads                           rows
	events, results                          rows
	added, replaced, prunings                rows
	acks, cancels, outbox, recalls, inboxes  rows
	cleared, revalued, plainKeys, uniqueKeys rows
	indexes                                  []string // that it changes
}

// A mode says how a batch is committed.
type mode struct {
	locking  bool // it locks its shards first, and binds none; the writer must have forgotten all
	mayExist bool // of its results
	mustUndo bool // it is a part of transactions, so a refusal rolls back the other parts

	addresses *stateAddresses // used if it is locking
}

// addInputs appends the statements for inputs of different types, in the order of locks. Running the script fills in the outcomes.
func addInputs(q *script, inputs ...*input) []outcome {
	lockIndexes(q, inputs, nil)
	return addLocked(q, inputs)
}

// addLocked is addInputs after lockIndexes.
func addLocked(q *script, inputs []*input) []outcome {
	q.replication = alwaysWrites // the writer's row in journal_batches
	outcomes := make([]outcome, len(inputs))
	order := sortedBy(inputs, func(in **input) string { return (*in).ring.Type + "\x00" + (*in).ring.Cluster })
	earlier, last := order[:len(order)-1], order[len(order)-1]
	for _, i := range earlier {
		inputs[i].addTo(q, nil).raw = outcomes[i].take
	}
	inputs[last].addTo(q, inputs[last].recalls).raw = outcomes[last].take
	for _, i := range earlier {
		if in := inputs[i]; in.recalls != nil {
			q.add(`SELECT journal_recall_after($1, $2)`, in.batch(), in.recalls)
		}
	}
	return outcomes
}

// sortedBy returns the indexes of items in the order of their keys.
func sortedBy[T any](items []T, key func(*T) string) []int {
	order := make([]int, len(items))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int { return cmp.Or(strings.Compare(key(&items[i]), key(&items[j])), i-j) })
	return order
}

func (in *input) addTo(q *script, recalls rows) *result {
	mail := group(in.acks, in.cancels, in.outbox, recalls, in.inboxes)
	entries := group(in.cleared, in.revalued, in.plainKeys, in.uniqueKeys)
	call := functionCall{"journal_apply", argumentList{in.batch(), in.bound, in.payload, in.events, in.results}}
	nothingToCheck := in.heads == nil && in.newAt == 0 && !in.mayExist
	onlyAppends := len(in.added)+len(in.replaced) == 0 && mail == null{} && entries == null{}
	if nothingToCheck && onlyAppends {
		return q.add(`SELECT * FROM journal_apply_events($1)`, call.args)
	}
	call.args = append(call.args, in.tenures, in.heads, in.added, in.replaced, in.prunings, mail, entries)
	if in.locksShards() && !in.locking {
		call.name = "journal_apply_or_wait"
	}
	if in.mustUndo || in.uniqueKeys != nil {
		return q.add(`SELECT * FROM $1 WHERE kind <> 'undo' OR journal_undo()`, call)
	}
	return q.add(`SELECT * FROM $1`, call)
}

// batch returns a journal_batch. A literal costs the server less than a ROW expression.
func (in *input) batch() string {
	fields := make(column, 0, 128)
	for _, s := range [...]string{in.ring.Cluster, in.ring.Type, in.writer} {
		fields.text(s)
	}
	for _, n := range [...]int64{in.previous, in.number, in.fence, in.newAt} {
		fields.int(n)
	}
	for _, set := range [...]bool{in.locking, in.mayExist, in.mustUndo} {
		fields = strconv.AppendBool(append(fields, ','), set)
	}
	return "(" + string(fields[1:]) + ")"
}

// locksShards reports whether the commit may lock rows that other writers use.
func (in *input) locksShards() bool { return in.tenures != nil || in.prunings != nil }

// record begins a row of events or snapshots.
func (in *input) record(list *rows, entity string, r *store.Record) *rows {
	return list.row().text(entity).int(r.Seq).text(r.Name).int(int64(r.Checksum)).bytes(&in.payload, r.Data)
}

func (in *input) addResults(w *store.Write) {
	for _, i := range sortedBy(w.Results, func(r *store.Result) string { return r.Key }) {
		r := &w.Results[i]
		if marker.IsSharedKey(r.Key) {
			continue
		}
		isMarker := in.mustUndo && r.Key == store.CommitKey(w.Transaction)
		in.results.row().text(w.Entity).text(r.Key).int(r.TTL.Milliseconds()).bytes(&in.payload, r.Data).bool(isMarker)
	}
}

func (in *input) addEntries(write int, w *store.Write) {
	for _, e := range w.Entries {
		if !slices.Contains(in.indexes, e.Index) {
			in.indexes = append(in.indexes, e.Index)
		}
		oldRows, newRows := &in.cleared, &in.plainKeys
		if e.ValueOnly {
			oldRows = &in.revalued
		}
		if e.Unique {
			newRows = &in.uniqueKeys
		}
		valueAt := len(in.payload) + 1
		oldRows.row().text(w.Entity).text(e.Index).bytes(&in.payload, e.Value)
		for _, key := range e.Keys {
			newRows.row().index(write).text(w.Entity).text(e.Index).index(valueAt).index(len(e.Value)).bytes(&in.payload, []byte(key))
		}
	}
}
