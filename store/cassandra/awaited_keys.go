package cassandra

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/store"
)

// This file keeps the results of an idempotency key while a timed message with that key waits. Storing
// the message prolongs the results that exist, and leaves rows from which later commits learn its due
// time. Both transactions are conditional on the entity's version, so neither can miss the other.

// awaitedPart has a row for each result that a timed message may need. Its seq is the message's due time.
const awaitedPart = "awaited"

// resultKeysOf returns the keys under which an entity stores the reply and the fingerprint for a message's key.
func resultKeysOf(key string) (keys []string) {
	for _, form := range slices.Compact([]string{key, extension.Unquote(key)}) {
		reply := "key:" + store.EntityKey(form)
		keys = append(keys, reply, fmt.Sprintf("fingerprint:%x", sha256.Sum256([]byte(reply))))
	}
	return keys
}

// prolonged returns a lifetime that begins at a due time instead of now.
func prolonged(ttl time.Duration, due int64) time.Duration {
	return min(ttl, 2*maxTTL) + min(max(time.Until(time.UnixMicro(due)), 0), 2*maxTTL)
}

// awaitKeys adds the writes that must precede the timed messages of a transaction.
func (s *entities) awaitKeys(ctx context.Context, t *txn) error {
	var awaited []row
	for _, m := range t.added[timed] {
		if len(m.body.Key) == 0 || m.Due <= t.now.UnixMicro() {
			continue
		}
		t.mail.KeysUntil = max(t.mail.KeysUntil, m.Due)
		for _, key := range resultKeysOf(string(m.body.Key)) {
			awaited = append(awaited, row{store.Record{Seq: m.Due}, key, seconds(prolonged(0, m.Due))})
		}
	}
	if len(awaited) == 0 {
		return nil
	}
	results, err := mapAll(awaited, func(a row) (row, error) { return s.stream(t.partition).result(ctx, a.key) })
	write := func(part string, r row) {
		t.before = append(t.before, plainWrite{archive{t.partition}.insert(part, resultBucket(r.key), r), 5})
	}
	for i, a := range awaited {
		write(awaitedPart, a)
		if r := results[i]; r.ttl > 0 { // the copy has its own seq, so that no other write shortens its life
			r.Seq, r.ttl = a.Seq, seconds(prolonged(time.Duration(r.ttl)*time.Second, a.Seq))
			t.header.HasArchive = true
			write(resultPart, r)
		}
	}
	return err
}

// prolongAwaited returns new results with the lifetimes that the entity's timed messages need.
func (e *entity) prolongAwaited(ctx context.Context, results []store.Result) ([]store.Result, error) {
	if e.mail.KeysUntil <= time.Now().UnixMicro() {
		return results, nil
	}
	return mapAll(results, func(r store.Result) (store.Result, error) {
		latest, found, err := first(ctx, archive{e.partition}.rows(awaitedPart, resultBucket(r.Key), `key = ? ORDER BY key DESC, seq DESC LIMIT 1`, r.Key))
		if found {
			r.TTL = prolonged(r.TTL, latest.Seq)
		}
		return r, err
	})
}
