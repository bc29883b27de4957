//go:build acceptance

package cassandra_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

// knownFaults has inputs on which queues, timers and journals on Cassandra commonly fail.
func (k keyspace) knownFaults(t *testing.T) {
	db := k.open(t)
	for name, test := range map[string]func(*fixture){
		"LongTTL":           longTTL,
		"ExtremeDueTimes":   extremeDueTimes,
		"LargeBatch":        largeBatch,
		"EmptyBuckets":      emptyBuckets,
		"PagesOfOneDueTime": pagesOfOneDueTime,
		"ClockGoesBack":     clockGoesBack,
		"ReplacedTimer":     replacedTimer,
		"DeleteThenWrite":   deleteThenWrite,
		"PruneEveryEvent":   pruneEveryEvent,
	} {
		t.Run(name, func(t *testing.T) { test(newFixture(t, db)) })
	}
}

// longTTL has lifetimes that end just before and after 2038, where Cassandra's expiry times end.
func longTTL(f *fixture) {
	end := time.Until(time.Unix(math.MaxInt32, 0))
	for i, ttl := range []time.Duration{end - 48*time.Hour, end - time.Second, end + time.Hour, math.MaxInt64} {
		w := write(f.owner, "a", int64(i), 1)
		w.Results = []driver.Result{{Key: fmt.Sprint(i), Data: []byte("kept"), TTL: ttl}}
		f.commit(w)
		f.equal(fmt.Sprint("result with a TTL of ", ttl), string(must(f.db.Results(f.Context(), f.ring, []driver.ResultQuery{{Entity: "a", Key: fmt.Sprint(i)}}))[0].Data), "kept")
	}
}

func extremeDueTimes(f *fixture) {
	now := time.Now().UnixMicro()
	want := []int64{1, now, now + 1, math.MaxInt32 * 1_000_001, math.MaxInt64 - 1, math.MaxInt64}
	for _, due := range want {
		f.send(delayed("a", "m", due))
	}
	var got []int64
	for _, m := range must(f.db.Messages(f.Context(), f.ring.Cluster, driver.Position{}, 10)) {
		got = append(got, m.Due)
	}
	f.equal("due times", got, want)
	page := must(f.db.Receive(f.Context(), f.ring, []string{"a"}, now))[0]
	f.equal("due, and the next", []any{len(page.Messages), page.Next}, []any{2, now + 1})
}

// largeBatch is far beyond batch_size_fail_threshold, in the entities and in the index.
func largeBatch(f *fixture) {
	var messages []driver.Message
	for i := range 1000 {
		messages = append(messages, delayed(fmt.Sprint(i%4, strings.Repeat("x", driver.MaxKey-1)), strings.Repeat("y", 1000), 1<<55+int64(i)))
	}
	f.send(messages...)
	f.equal("pending", f.pending(), 1000)
}

// emptyBuckets prunes several buckets of the archive, and then all events.
func emptyBuckets(f *fixture) {
	for after := int64(0); after < 1800; after += 600 {
		f.commit(write(f.owner, "a", after, 600))
	}
	for i, prune := range []int64{1100, 1801} {
		w := f.state("a", 1800+int64(i))
		w.Prune = prune
		f.commit(w)
		h := must(f.db.Load(f.Context(), f.ring, []driver.Query{{Entity: "a", Limit: driver.MaxPage}}))[0]
		f.equal("head and events", []any{h.Head, len(h.Events)}, []any{1801 + i, max(1800-prune, 0)})
	}
}

func pagesOfOneDueTime(f *fixture) {
	for i := range 50 {
		f.send(slices.Repeat([]driver.Message{delayed(fmt.Sprint(i%10), "m", 1<<55)}, 3)...)
	}
	seen := map[driver.Position]bool{}
	for after := (driver.Position{}); ; {
		page := must(f.db.Pending(f.Context(), f.ring.Cluster, after, 1<<55, 7))
		for _, m := range page {
			seen[m.Position], after = true, m.Position
		}
		if len(page) < 7 {
			break
		}
	}
	f.equal("messages", len(seen), 150)
}

// clockGoesBack continues an entity that a node has written whose clock was an hour ahead.
func clockGoesBack(f *fixture) {
	f.send(text("a", "first"))
	f.commit(write(f.owner, "a", 0, 1))
	var version, tail int64
	must(0, f.db.Session().Query(`SELECT DISTINCT version, tail FROM $keyspace.troupe_records`+ofEntity, f.ring.Cluster, "a").Scan(&version, &tail))
	hour := time.Hour.Microseconds()
	must(0, f.db.Session().Query(`UPDATE $keyspace.troupe_records SET version = ?, tail = ?`+ofEntity+` IF version = ?`,
		version+hour, tail+hour<<12, f.ring.Cluster, "a", version).Exec())
	f.send(text("a", "second"))
	f.send(text("a", "third"))
	f.commit(write(f.owner, "a", 1, 1))
	f.equal("inbox, hints and feed", []any{f.inbox("a"), f.pending(), len(f.feed())}, "[first second third 3 2]")
}

// replacedTimer replaces a reminder behind many timers more often than a read may skip tombstones.
func replacedTimer(f *fixture) {
	f.sendTimers(100)
	for i := range int64(250) {
		f.commit(f.mail("a", remind(1<<55+i)))
	}
	f.equal("timers and reminders", []int{f.rows("a", "timer"), len(must(f.db.Reminders(f.Context(), f.ring, "a", "", 10)))}, "[101 1]")
}

// deleteThenWrite leaves no time between a deletion and the next write of the same row.
func deleteThenWrite(f *fixture) {
	f.sendTimers(100)
	for i := range int64(30) {
		f.commit(f.mail("a", remind(1<<55+i)))
		f.equal("deleted", must(f.db.DeleteReminder(f.Context(), f.ring, "a", "r")), true)
	}
}

// pruneEveryEvent uses a partition as a queue, whose static columns a read finds behind the deleted rows.
func pruneEveryEvent(f *fixture) {
	for after := range int64(250) {
		w := write(f.owner, "a", after, 1)
		w.Snapshot, w.Prune = &driver.Snapshot{Record: w.Events[0]}, after
		must(0, f.db.Commit(f.Context(), batch("w", after+1, w)))
	}
	h := must(f.db.Load(f.Context(), f.ring, []driver.Query{{Entity: "a", Limit: 10}}))[0]
	f.equal("head and events", []any{h.Head, len(h.Events)}, "[250 1]")
}
