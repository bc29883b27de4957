package postgres

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/troupe-go/troupe/store"
)

var _ store.Isolator = (*Store)(nil)

// Isolates implements [store.Isolator].
func (*Store) Isolates() bool { return true }

// An indexLock is an advisory lock. A commit shares it if it changes the index, and has it alone if it checks a read.
// These locks precede the order of migration 17, and are taken by number.
type indexLock int32

func lockOf(cluster, typ, index string) indexLock {
	return indexLock(crc32.ChecksumIEEE([]byte(cluster+"\x00"+typ+"\x00"+index)) >> 1)
}

// lockIndexes is the first statement of a commit that needs it.
func lockIndexes(q *script, inputs []*input, reads []store.IndexRead) {
	modes := map[indexLock]string{}
	for _, in := range inputs {
		for _, index := range in.indexes {
			modes[lockOf(in.ring.Cluster, in.ring.Type, index)] = "_shared"
		}
	}
	for _, r := range reads {
		modes[lockOf(inputs[0].ring.Cluster, r.Type, r.Range.Index)] = ""
	}
	if len(modes) == 0 {
		return
	}
	for _, lock := range slices.Sorted(maps.Keys(modes)) {
		q.add(`SELECT pg_advisory_xact_lock`+modes[lock]+`('journal_index_entries'::regclass::int, $1::int)`, int64(lock))
	}
}

// checkReadsSQL returns the reads whose digests differ, counted from 1. If there are any, it then fails.
const checkReadsSQL = `SELECT i FROM unnest(journal_check_reads($1, $2, $3, $4, $5, $6, $7, $8, $9)) i WHERE i > 0 OR journal_undo()`

// checkReads follows lockIndexes. Running the script fills in the refusals.
func checkReads(q *script, cluster string, reads []store.IndexRead) store.Refusals {
	if len(reads) == 0 {
		return nil
	}
	var types, names, from, to, after, reverse, limits, digests column
	for _, r := range reads {
		types.text(r.Type)
		names.text(r.Range.Index)
		from.text(fmt.Sprintf("%x", r.Range.From))
		to.text(fmt.Sprintf("%x", r.Range.To))
		after.text(r.Range.After)
		reverse.text(fmt.Sprint(r.Range.Reverse))
		limits.int(int64(r.Range.Limit))
		digests.text(fmt.Sprintf("%x", r.Digest))
	}
	var i int
	refused := store.Refusals{}
	q.add(checkReadsSQL, cluster, types, names, from, to, after, reverse, limits, digests).into(&i).each(func() {
		refused[reads[i-1].Write] = fmt.Errorf("%w: index %q has changed", store.ErrAborted, reads[i-1].Range.Index)
	})
	return refused
}
