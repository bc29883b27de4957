package cassandra

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/storage/marker"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// This file lets a message be recognized as a repeat however long it waits. The transaction that stores the
// result of an idempotency key also stores a trace of it, which does not expire. Traces move to the archive
// with the results, and are deleted there once no stored message is old enough to need them.

// tracePart has the traces. The key of one is a hash of its result's, and its seq is when that expires. Its name,
// which release 0.8.0 leaves empty, is the [driver.Result.Expiry] in decimal.
const tracePart = "trace"

// isOfKey reports whether a result belongs to an idempotency key.
func isOfKey(resultKey string) bool {
	return strings.HasPrefix(resultKey, "key:") || strings.HasPrefix(resultKey, "fingerprint:")
}

// maxTraceTTL keeps the times of a trace from overflowing.
const maxTraceTTL = 20 * cql.MaxTTL

// traceOf returns the trace of a result, if that belongs to an idempotency key. A result that never expires needs one
// too. Otherwise the trace of the key's earlier use would stay the latest, and each repeat would count as a new use.
func traceOf(r driver.Result, resultExpiry, keyExpiry time.Time) (trace cql.Row, needed bool) {
	isReply := strings.HasPrefix(r.Key, "key:") && len(r.Data) >= marker.TraceTo
	if isReply {
		r.Data = r.Data[marker.TraceFrom:marker.TraceTo]
	} else if !strings.HasPrefix(r.Key, "fingerprint:") {
		return cql.Row{}, false
	}
	record := driver.Record{Seq: resultExpiry.UnixMicro(), Name: strconv.FormatInt(keyExpiry.UnixMicro(), 10), Data: r.Data}
	return cql.Row{Record: record, Key: shortHash(r.Key)}, true
}

func (t *mutation) addTraces(results []driver.Result) {
	for _, r := range results {
		ttl := min(r.TTL, maxTraceTTL)
		keyExpiry := t.now.Add((ttl + marker.KeyGrace) / 2) // the TTL has two lifetimes and one grace
		trace, needed := traceOf(r, t.now.Add(ttl), keyExpiry)
		if needed {
			t.changes = append(t.changes, t.Insert(tracePart, trace))
			t.mail.Trimmed = cmp.Or(t.mail.Trimmed, t.now.UnixMicro())
		}
	}
}

// trace answers a [driver.ResultQuery.TraceAt] with the key's latest use.
func (s stream) trace(ctx context.Context, key string, at int64) (found driver.Result, _ error) {
	err := s.eachRow(ctx, tracePart, shortHash(key), at, false, func(r cql.Row) bool {
		expiry, _ := strconv.ParseInt(r.Name, 10, 64) // 0 for an empty name
		expiry = cmp.Or(expiry, r.Seq)
		if expiry > found.Expiry {
			found = driver.Result{Key: key, Data: r.Data, Expiry: expiry}
		}
		return true
	})
	return found, err
}

// trimTraces starts a deletion in the archive, if one is due. That goes only up to the time of the previous one, because
// a message may still be in its sender's outbox after an outage. It runs beside the commit, since it reads all messages.
func (t *mutation) trimTraces(ctx context.Context) {
	e, previous := t.old, t.mail.Trimmed
	if previous == 0 || t.now.Sub(time.UnixMicro(previous)) < t.db.trimEvery {
		return
	}
	t.mail.Trimmed = t.now.UnixMicro()
	go func() { _ = e.deleteTraces(context.WithoutCancel(ctx), previous) }() // the next one covers a failure
}

// deleteTraces deletes the archived traces whose results had expired before a time, and before the entity's oldest
// message with a key was sent.
func (e *entity) deleteTraces(ctx context.Context, before int64) (err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	page := min(queuePage, max(1, cql.PageSize(4*max(e.mail.Largest, e.inbox.Largest))))
	for _, kind := range []queueKind{immediate, timed, dead, immediate} { // the order in which a message can move meanwhile
		err = cmp.Or(err, cql.Scan(ctx, e.Rows(`part = ?`, kind.part()).PageSize(page), func(r cql.Row) bool {
			if m, damaged := toMessageRow(r); damaged != nil || len(m.body.Key) > 0 {
				before = min(before, m.body.Sent)
			}
			return true
		}))
	}
	for bucket := int64(0); bucket < resultBuckets && err == nil; bucket++ {
		deletion := e.db.Session.Query(`DELETE FROM `+e.db.archive[tracePart].inBucket(), archive{e.partition}.args(tracePart, bucket)...)
		err = cql.Unknown(deletion.WithTimestamp(max(before-1, 1)).ExecContext(ctx)) // the driver takes 0 for the current time
	}
	return err
}
