package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	relayConns       = 4 // one is in use, and the others replace it while it hangs
	reconnectEvery   = time.Second
	connectWithin    = 400 * time.Millisecond // after that, connecting goes on in the background
	checkServerEvery = 2 * time.Second        // by an exchange that only reads
	chunksPerRead    = 64
	chunkSeconds     = 60
	purgeChunksEvery = 10 * time.Second
	mailboxLocks     = 1_919_249_505 << 32 // the high half of the keys of their advisory locks
)

var _ driver.Relay = (*Store)(nil)

// Exchange implements [driver.Relay]. It uses a connection of its own, and does not wait for a standby.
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
	pool    pool
	schema  string
	checked atomic.Pointer[time.Time] // when an exchange last found the server writable; nil after an error
	timeout time.Duration
	used    chan struct{} // of capacity 1; a store that makes no exchange does not purge

	reserved *pool
	refused  atomic.Pointer[time.Time] // when pool last failed to connect
}

// choosePool returns the relay's own pool, or the reserved one while no new connection can be opened quickly. A full or slow
// server or a changed password would otherwise end a node whose other connections still work.
func (r *relayTable) choosePool(ctx context.Context) pool {
	at := r.refused.Load()
	if at != nil && time.Since(*at) < reconnectEvery && r.pool.conns.Stat().IdleConns() == 0 {
		return *r.reserved
	}
	if ready := awaitConn(ctx, r.pool.conns, connectWithin); ready {
		return r.pool
	}
	r.refused.Store(new(time.Now()))
	return *r.reserved
}

// exchange writes last, in a statement that returns no row.
// A frozen client can block the server while that sends rows, and then holds no lock.
func (r *relayTable) exchange(ctx context.Context, mailbox string, at relayCursor, out map[string][]byte) (in [][]byte, next relayCursor, err error) {
	wake.Signal(r.used)
	writes, checked := at.deleted < at.read || len(out) > 0, r.checked.Load()
	q := r.begin(!writes && checked != nil && time.Since(*checked) < checkServerEvery)
	var text sql.NullString
	next = relayCursor{at.read, at.read}
	q.add(`SELECT added a,encode(data,'base64')d FROM relay_read($1,$2,$3)`, literal(mailbox), number(at.read), number(chunksPerRead)).into(&next.read, &text).each(func() {
		data, _ := base64.StdEncoding.DecodeString(text.String) // the server has encoded it
		in = append(in, data)
	})
	if writes {
		keys, mailboxes, chunks := inLockOrder(out)
		q.add(`SET LOCAL synchronous_commit = off`)
		args := argumentList{mailbox, number(at.deleted), number(at.read), intColumn(keys), textColumn(mailboxes), chunks}
		q.addCall(`SELECT FROM $1 OFFSET 1`, functionCall{"relay_write", args})
	}
	err = r.choosePool(ctx).run(ctx, q)
	if err != nil {
		r.checked.Store(nil)
	} else if !q.bare {
		r.checked.Store(new(time.Now()))
	}
	if next.read == 0 { // the mailbox is new, or is read again from its start because the clock went back
		return nil, relayCursor{}, err
	}
	return in, next, err
}

// begin starts the script of an exchange. Most are polls that find nothing, and hosted databases charge for their
// bytes, so a poll sets only what its one query needs.
func (r *relayTable) begin(onlyPolls bool) *script {
	if onlyPolls {
		q := &script{bare: true, replication: unconfirmed}
		q.add(`SET LOCAL search_path=$1`, literal(r.schema))
		return q
	}
	q := shortScript(r.timeout)
	q.replication = unconfirmed
	q.add(`SHOW transaction_read_only`).raw = checkWritable // a standby refuses this table with another error code
	return q
}

func inLockOrder(out map[string][]byte) (keys []int64, mailboxes []string, chunks [][]byte) {
	key := func(mailbox string) int64 { return mailboxLocks | int64(crc32.ChecksumIEEE([]byte(mailbox))) }
	mailboxes = slices.SortedFunc(maps.Keys(out), func(a, b string) int { return cmp.Compare(key(a), key(b)) })
	for _, to := range mailboxes {
		keys, chunks = append(keys, key(to)), append(chunks, out[to])
	}
	return keys, mailboxes, chunks
}

// purge deletes the chunks whose recipients have gone, until ctx ends. It runs through another pool, so that it
// never delays a heartbeat.
func (r *relayTable) purge(ctx context.Context, through pool) {
	const cutoff = `SELECT date_part('epoch', now())::bigint - $1`
	var purged, next int64
	for {
		if woken := wake.Await(ctx, r.used); !woken {
			return
		}
		q := &script{replication: unconfirmed}
		q.add(`SET LOCAL enable_seqscan = off`)
		q.add(`SET LOCAL synchronous_commit = off`)
		q.add(cutoff, chunkSeconds).into(&next)
		q.add(`DELETE FROM relay_chunks WHERE added / 1000000 >= $2 AND added / 1000000 < (`+cutoff+`)`, chunkSeconds, purged)
		err := through.run(ctx, q)
		if err == nil { // otherwise the next round covers this range too
			purged = next
		}
		wake.Sleep(ctx, purgeChunksEvery)
	}
}
