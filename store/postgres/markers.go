package postgres

import (
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/storage/marker"
	"github.com/troupe-go/troupe/store"
)

var _ store.Arbiter = (*Store)(nil)

// Arbitrates implements [store.Arbiter].
func (*Store) Arbitrates() bool { return true }

// markerRows returns each shared marker of some writes once, in the order of locks.
func markerRows(writes []store.Write, payload *[]byte) (list rows) {
	var markers []store.Result
	for i := range writes {
		for _, r := range writes[i].Results {
			if marker.IsSharedKey(r.Key) {
				markers = append(markers, r)
			}
		}
	}
	slices.SortStableFunc(markers, func(a, b store.Result) int { return strings.Compare(a.Key, b.Key) })
	for _, r := range slices.CompactFunc(markers, func(a, b store.Result) bool { return a.Key == b.Key }) {
		list.row().text(r.Key).int(r.TTL.Milliseconds()).bytes(payload, r.Data)
	}
	return list
}

// addMarkers ends a commit of transactions, which fails if one of their shared markers exists.
func addMarkers(q *script, b *store.Batch) {
	var payload []byte
	list := markerRows(b.Writes, &payload)
	if list != nil {
		q.add(`SELECT journal_mark($1, $2, $3)`, b.Ring().Cluster, payload, list)
	}
}

// addAborts ends an owner's commit, whose shared markers abort transactions or revoke promises.
// Such a commit locks its shards, so it never shares a database transaction with another.
func addAborts(q *script, a *attempt) {
	var payload []byte
	list := markerRows(a.batch.Writes, &payload)
	if list != nil {
		q.add(`SELECT journal_mark_after($1, $2, $3)`, a.in.batch(), payload, list)
	}
}

func addPromise(list *rows, write int, p store.Promise) {
	list.row().index(write).text(store.CommitKey(p.Name)).text(p.Tenure.Shard.Type).text(p.Entity).int(p.Seq)
}

// checkPromises follows the locks of all shards. Running the script fills in the refusals.
func checkPromises(q *script, b *store.Batch) store.Refusals {
	var list rows
	for i := range b.Writes {
		for _, p := range b.Writes[i].Promises {
			addPromise(&list, i, p)
		}
	}
	if list == nil {
		return nil
	}
	var write int
	refused := store.Refusals{}
	q.add(`SELECT i FROM unnest(journal_check_promises($1, $2)) i WHERE i >= 0 OR journal_undo()`, b.Ring().Cluster, list).
		into(&write).each(func() { refused[write] = store.ErrAborted })
	return refused
}

// checkRevocations refuses a write if a promise that it has revoked is valid again. Running the script fills in the refusals.
func checkRevocations(q *script, b *store.Batch) store.Refusals {
	refused := store.Refusals{}
	for i := range b.Writes {
		w := &b.Writes[i]
		for _, name := range w.Revoked {
			var list rows
			addPromise(&list, i, store.Promise{Name: name, Tenure: w.Tenure, Entity: w.Entity})
			q.add(`SELECT i FROM unnest(CASE WHEN journal_check_promises($1, $2) IS NULL THEN ARRAY[0, -1] END) i WHERE i >= 0 OR journal_undo()`,
				b.Ring().Cluster, list).into(new(int)).each(func() { refused[i] = store.ErrAborted })
		}
	}
	return refused
}
