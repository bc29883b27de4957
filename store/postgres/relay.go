package postgres

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
)

const (
	relayConns       = 4 // one is in use, and the others replace it while it hangs
	chunksPerRead    = 64
	chunkSeconds     = 60
	purgeChunksEvery = 10 * time.Second
	mailboxLocks     = 1_919_249_505 // the first key of their advisory locks

	clockMicroseconds = `(extract(epoch FROM clock_timestamp()) * 1000000)::bigint`
)

var _ store.Relay = (*Store)(nil)

// Exchange implements [store.Relay]. It uses a connection of its own, and does not wait for a standby.
func (s *Store) Exchange(ctx context.Context, mailbox, cursor string, out map[string][]byte) (in [][]byte, next string, err error) {
	var deleted, read int64
	_, _ = fmt.Sscan(cursor, &deleted, &read) // both are 0 if it is empty
	in, at, err := s.relay.exchange(ctx, mailbox, relayCursor{deleted, read}, out)
	if err != nil {
		return nil, "", unknown("exchange the chunks of", mailbox, err)
	}
	return in, fmt.Sprint(at.deleted, at.read), nil
}

// A relayCursor says up to which time a mailbox's chunks are deleted, and up to which they were returned.
// Every scan starts at it, and so never passes the dead rows that an open transaction keeps in the table.
type relayCursor struct{ deleted, read int64 }

// A relayTable reads and writes relay_chunks.
type relayTable struct {
	pool pool
	used chan struct{} // of capacity 1; a store that makes no exchange does not purge
}

// relayScript starts a script that reads the server's clock. The table's statistics call it empty however many
// dead rows it has, so the planner must not choose by them.
func relayScript(now *int64) *script {
	q := &script{replication: unconfirmed}
	q.add(`SET LOCAL enable_seqscan = off`)
	q.add(`SET LOCAL synchronous_commit = off`)
	q.add(`SELECT ` + clockMicroseconds).into(now)
	return q
}

// exchange writes last. A frozen client can block the server while that sends rows, and then holds no lock.
func (r *relayTable) exchange(ctx context.Context, mailbox string, at relayCursor, out map[string][]byte) (in [][]byte, next relayCursor, err error) {
	select {
	case r.used <- struct{}{}:
	default:
	}
	var now int64
	var data []byte
	next = relayCursor{at.read, at.read}
	q := relayScript(&now)
	q.add(`SELECT added, data FROM relay_chunks WHERE mailbox = $1 AND added > $2 ORDER BY added LIMIT $3`, mailbox, at.read, chunksPerRead).
		into(&next.read, &data).each(func() { in = append(in, data) })
	if at.deleted < at.read {
		q.add(`DELETE FROM relay_chunks WHERE mailbox = $1 AND added > $2 AND added <= $3`, mailbox, at.deleted, at.read)
	}
	if len(out) > 0 {
		addChunks(q, out)
	}
	err = r.pool.run(ctx, q)
	if now < at.read { // the clock was set back, or is that of another server
		next = relayCursor{}
	}
	return in, next, err
}

// addChunks locks each mailbox from before it reads the clock until the commit. Chunks therefore become visible in
// the order of their times, and none appears behind a cursor. All senders lock in the same order.
func addChunks(q *script, out map[string][]byte) {
	key := func(mailbox string) number { return number(crc32.ChecksumIEEE([]byte(mailbox)) >> 1) }
	var values argumentList
	for _, to := range slices.SortedFunc(maps.Keys(out), func(a, b string) int { return cmp.Compare(key(a), key(b)) }) {
		values = append(values, functionCall{args: argumentList{key(to), to, out[to]}})
	}
	q.add(`
INSERT INTO relay_chunks SELECT mailbox, `+clockMicroseconds+`, data
FROM (SELECT mailbox, data, pg_advisory_xact_lock($1, key) FROM (VALUES $2) v(key, mailbox, data) OFFSET 0) locked`, number(mailboxLocks), values)
}

// purge deletes the chunks whose recipients have gone, until ctx ends. It runs through another pool, so that it
// never delays a heartbeat.
func (r *relayTable) purge(ctx context.Context, through pool) {
	var purged, now int64
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.used:
		}
		q := relayScript(&now)
		q.add(`DELETE FROM relay_chunks WHERE added / 1000000 >= $1 AND added / 1000000 < (SELECT `+clockMicroseconds+` / 1000000 - $2)`, purged, chunkSeconds)
		err := through.run(ctx, q)
		if err == nil { // otherwise the next round covers this range too
			purged = now/1e6 - chunkSeconds
		}
		sleep(ctx, purgeChunksEvery)
	}
}
