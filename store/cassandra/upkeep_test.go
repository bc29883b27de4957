//go:build acceptance

package cassandra_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/driver"
)

// upkeep runs its tests side by side, because they mostly wait for the collector.
func (k keyspace) upkeep(t *testing.T) {
	for name, test := range map[string]func(*testing.T){
		"WornLanes":       k.wornLanes,
		"WornIndexes":     k.wornIndexes,
		"FiredTimers":     k.firedTimers,
		"PausedWriter":    k.pausedWriter,
		"FixedLanes":      k.fixedLanes,
		"SkewedClocks":    k.skewedClocks,
		"LateCommits":     k.lateCommits,
		"StuckProjection": k.stuckProjection,
		"LongRead":        k.longRead,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

// tombstones follows the deletions of hints, and counts those that reads pass if compaction removes none.
type tombstones struct {
	mu      sync.Mutex
	deleted map[string][]int64 // due times, by class and lane
}

type passedKey struct{}

func (x *tombstones) ObserveBatch(_ context.Context, b gocql.ObservedBatch) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for i, statement := range b.Statements {
		v := b.Values[i]
		deletes := strings.HasPrefix(statement, "DELETE") && strings.Contains(statement, "nonce = ?") && len(v) == 7
		expires := strings.Contains(statement, "nonce, value") && strings.HasSuffix(statement, "TTL ?")
		if deletes || expires {
			x.deleted[fmt.Sprint(v[1:3])] = append(x.deleted[fmt.Sprint(v[1:3])], v[3].(int64))
		}
	}
}

func (x *tombstones) ObserveQuery(ctx context.Context, q gocql.ObservedQuery) {
	passed, ok := ctx.Value(passedKey{}).(*int)
	if !ok || !strings.HasPrefix(q.Statement, "SELECT due, id") || strings.HasSuffix(q.Statement, "due = ?") {
		return
	}
	from, until := int64(0), int64(math.MaxInt64)
	if strings.Contains(q.Statement, "(due, id) >") {
		from, until = q.Values[3].(int64), q.Values[5].(int64)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, due := range x.deleted[fmt.Sprint(q.Values[1:3])] {
		if from <= due && due <= until {
			*passed++
		}
	}
}

// fewTombstones is above what a generation may have before it counts as worn, by the error of its estimates.
const fewTombstones = 1100

// awaitFew waits until a read passes few tombstones.
func (x *tombstones) awaitFew(t *testing.T, what string, read func(context.Context) error) {
	t.Helper()
	eventually(t, "tombstones of "+what, "few", func() any {
		var passed int
		if err := read(context.WithValue(t.Context(), passedKey{}, &passed)); err != nil {
			return err
		}
		if passed > fewTombstones {
			return passed
		}
		return "few"
	})
}

func (k keyspace) countingTombstones(t *testing.T) (*fixture, *tombstones) {
	x := &tombstones{deleted: map[string][]int64{}}
	db := k.openWith(t, func(c *gocql.ClusterConfig) { c.BatchObserver, c.QueryObserver = x, x })
	db.CollectEarly()
	return newFixture(t, db), x
}

// handle passes pages of 256 messages through an entity.
func (f *fixture) handle(id string, pages int) {
	for range pages {
		f.send(slices.Repeat([]driver.Message{text(id, "m")}, driver.ReceiveMessages)...)
		f.commit(f.mail(id, driver.Mail{Acks: acks(f.receive(id))}))
	}
}

func (f *fixture) scanDue(ctx context.Context) error {
	_, err := f.db.Pending(ctx, f.ring.Cluster, driver.Position{}, time.Now().UnixMicro(), 5000)
	return err
}

// wornLanes handles many messages while 40 stay pending. Every scan meanwhile must list those.
func (k keyspace) wornLanes(t *testing.T) {
	f, x := k.countingTombstones(t)
	for i := range 40 {
		f.send(text(fmt.Sprint("stuck", i%8), "m"))
	}
	first := f.lanes("ready")
	stop := repeat(t, func(ctx context.Context, _ int64) error {
		time.Sleep(100 * time.Millisecond)
		page, err := f.db.Pending(ctx, f.ring.Cluster, driver.Position{}, 1, 5000)
		stuck := slices.DeleteFunc(page, func(m driver.Message) bool { return m.Entity == "busy" })
		if err == nil && len(stuck) != 40 {
			return fmt.Errorf("a scan lists %d of 40 messages", len(stuck))
		}
		return nil // this server refuses a read with 200 tombstones of the current second
	})
	f.handle("busy", size(12, 160))
	x.awaitFew(t, "a scan", f.scanDue)
	stop()
	eventually(t, "hints in the listed lanes", 40, func() any { return f.hints("ready", "") })
	eventually(t, "rows in the first lanes", 0, func() any { return f.count("ready", `class = 'ready' AND lane IN ?`, first) })
	for i := range 8 {
		id := fmt.Sprint("stuck", i)
		f.commit(f.mail(id, driver.Mail{Acks: acks(f.receive(id))}))
	}
	eventually(t, "hints after the acknowledgements", 0, func() any { return f.hints("ready", "") })
}

// wornIndexes cancels many reminders and markers of runs, beside a few that stay.
func (k keyspace) wornIndexes(t *testing.T) {
	f, x := k.countingTombstones(t)
	dues := []int64{time.Now().Add(time.Hour).UnixMicro(), time.Date(9000, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro()}
	f.commit(f.mail("kept", outbox(reminder("kept", "timer", dues[0]), reminder("kept", "marker", dues[1]))))
	for range 6 {
		var set driver.Mail
		for i := range 512 {
			set.Outbox = append(set.Outbox, reminder("a", fmt.Sprint(i), dues[i%2]))
		}
		f.commit(f.mail("a", set))
		f.commit(f.mail("a", driver.Mail{Cancels: []string{driver.AllReminders}}))
	}
	var listed []driver.Message
	x.awaitFew(t, "a list", func(ctx context.Context) (err error) {
		listed, err = f.db.Messages(ctx, f.ring.Cluster, driver.Position{}, 10)
		return err
	})
	f.equal("listed", len(listed), 2)
	f.commit(f.mail("kept", driver.Mail{Cancels: []string{"timer", "marker"}}))
	eventually(t, "pending", 0, f.pending)
}

// firedTimers has too many later timers for their lanes to be replaced, and one that stays overdue.
func (k keyspace) firedTimers(t *testing.T) {
	f, x := k.countingTombstones(t)
	var shift atomic.Int64
	f.db.ShiftClock(&shift)
	soon := time.Now().Add(time.Hour)
	f.send(delayed("overdue", "m", soon.UnixMicro()))
	f.send(slices.Repeat([]driver.Message{delayed("later", "m", soon.Add(24*time.Hour).UnixMicro())}, 600)...)
	f.send(slices.Repeat([]driver.Message{delayed("a", "m", soon.UnixMicro()+1)}, 6*driver.ReceiveMessages)...)
	now := soon.Add(time.Hour).UnixMicro()
	for range 6 {
		f.commit(f.mail("a", driver.Mail{Acks: acks(must(f.db.Receive(t.Context(), f.ring, []string{"a"}, now))[0].Messages)}))
	}
	shift.Store(int64(2 * time.Hour))
	var page []driver.Message
	scan := func(ctx context.Context) (err error) {
		page, err = f.db.Pending(ctx, f.ring.Cluster, driver.Position{}, now, 5000)
		return err
	}
	x.awaitFew(t, "a scan", scan)
	f.equal("due", len(page), 1)
	f.send(delayed("from a clock that is behind", "m", soon.UnixMicro()))
	f.retry(scan)
	f.equal("due", len(page), 2)
}

// pausedWriter has chosen a lane, which is retired before its hint arrives.
func (k keyspace) pausedWriter(t *testing.T) {
	f, _ := k.countingTombstones(t)
	f.handle("busy", 1)
	first := f.lanes("ready")[0]
	reached, resumed, sent := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	var once sync.Once
	slow := k.openFaulty(t, func(request []byte) servertest.Fault {
		if bytes.Contains(request, []byte("paused")) {
			once.Do(func() {
				close(reached)
				<-resumed
			})
		}
		return servertest.Deliver
	})
	b := f.sends(text("paused", "once"))
	go func() { sent <- slow.Enqueue(t.Context(), b) }()
	<-reached
	f.handle("busy", 4)
	eventually(t, "the lane is listed", false, func() any { return slices.Contains(f.lanes("ready"), first) })
	close(resumed)
	if err := <-sent; errors.Is(err, store.ErrUnknown) { // the hint has timed out on a busy machine
		must(0, slow.Enqueue(t.Context(), b))
	}
	f.equal("inbox", f.inbox("paused"), "once")
	eventually(t, "pending", 1, f.pending)
}

// toFixedLane moves the hints of a class to lane 0, as release 0.4.0 writes them if its clock is a day ahead.
// Call it after the store that has written them is closed.
func (f *fixture) toFixedLane(class string) {
	s, table, stamp := f.db.Session(), "$keyspace.troupe_"+tableOf(class), time.Now().Add(24*time.Hour).UnixMicro()
	for _, h := range must(s.Query(`SELECT * FROM `+table+` WHERE cluster = ? AND class = ? AND lane IN ?`, f.ring.Cluster, class, f.lanes(class)).Iter().SliceMap()) {
		must(0, s.Query(`INSERT INTO `+table+` (cluster, class, lane, due, id, entity, nonce, value) VALUES (?,?,0,?,?,?,?,?) USING TIMESTAMP ?`,
			f.ring.Cluster, class, h["due"], h["id"], h["entity"], h["nonce"], h["value"], stamp).Exec())
		must(0, s.Query(`DELETE FROM `+table+` WHERE cluster = ? AND class = ? AND lane = ?`, f.ring.Cluster, class, h["lane"]).Exec())
		fix := strings.NewReplacer(fmt.Sprintf(`%q,"lane":%d`, class, h["lane"]), fmt.Sprintf(`%q,"lane":0`, class))
		for _, r := range must(s.Query(`SELECT part, key, seq, name, mail FROM $keyspace.troupe_records`+ofEntity, f.ring.Cluster, h["entity"]).Iter().SliceMap()) {
			must(0, s.Query(`UPDATE $keyspace.troupe_records SET name = ?, mail = ?`+ofEntity+` AND part = ? AND key = ? AND seq = ? IF EXISTS`,
				fix.Replace(r["name"].(string)), fix.Replace(r["mail"].(string)), f.ring.Cluster, h["entity"], r["part"], r["key"], r["seq"]).Exec())
		}
	}
	must(0, s.Query(`UPDATE $keyspace.troupe_records SET header = ? WHERE kind = 'lanes' AND cluster = ? AND type = '' AND id = ? IF version > 0`,
		`{"generations":[{"first":2000000,"lanes":4}]}`, f.ring.Cluster, class).Exec())
	must(0, s.Query(`INSERT INTO $keyspace.troupe_lanes (cluster, class, lane) VALUES (?,?,0)`, f.ring.Cluster, class).Exec())
}

// asReleased returns a fixture whose hints are all in fixed lanes.
func (k keyspace) asReleased(t *testing.T, fill func(*fixture), classes ...string) *fixture {
	f := newFixture(t, k.open(t))
	fill(f)
	must(0, f.db.Close())
	f.db = k.open(t)
	for _, class := range classes {
		f.toFixedLane(class)
	}
	return f
}

func (k keyspace) fixedLanes(t *testing.T) {
	classes := []string{"ready", "timed", "dead", "keys t", "pruned t"}
	f := k.asReleased(t, func(f *fixture) {
		w := write(f.owner, "a", 0, 2)
		w.Mail = outbox(text("a", "dead"), text("a", "waiting"), reminder("a", "r", time.Now().Add(time.Hour).UnixMicro()))

		f.commit(w)
		pruning := f.state("a", 2)
		pruning.Prune = 2
		f.commit(pruning)
		must(0, f.db.RecordFailure(t.Context(), f.ring.Cluster, f.receive("a")[0], true, 0))
	}, classes...)
	f.db.CollectEarly()
	reader := driver.ProjectionID{Cluster: f.ring.Cluster, Name: "p"}
	must(0, f.db.RegisterProjection(t.Context(), driver.Projection{ProjectionID: reader, Type: "t", Workers: 1}))
	eventually(t, "erased fixed lanes", len(classes), func() any {
		dead := must(f.db.CountDeadLetters(t.Context(), f.ring.Cluster))
		f.equal("meanwhile", []any{f.pending(), f.keys(), dead, must(f.db.ReleaseEvents(t.Context(), f.ring, 10))}, "[2 [a] map[t:1] 0]")
		erased := 0
		it := f.db.Session().Query(`SELECT WRITETIME(closed) FROM $keyspace.troupe_lanes WHERE cluster = ? AND class IN ? AND lane = 0`, f.ring.Cluster, classes).Iter()
		for stamp := int64(0); it.Scan(&stamp); {
			if stamp == cassandra.ErasedStamp {
				erased++
			}
		}
		return erased
	})
	must(0, f.db.SetProjectionMode(t.Context(), reader, driver.ProjectionRetired))
	f.equal("released", must(f.db.ReleaseEvents(t.Context(), f.ring, 10)), 2)
	f.equal("pending and keys", []any{f.pending(), f.keys()}, "[2 [a]]")
	f.commit(driver.Write{Ownership: f.owner, Entity: "a", After: 3, Mail: driver.Mail{Acks: acks(f.receive("a")), Cancels: []string{"r"}}})
	f.equal("pending at the end", f.pending(), 0)
}

// skewedClocks counts the hints directly, since a scan would delete those that are left.
func (k keyspace) skewedClocks(t *testing.T) {
	send := func(f *fixture) { f.send(slices.Repeat([]driver.Message{text("a", "m")}, 10)...) }
	released, f := k.asReleased(t, send, "ready"), newFixture(t, k.open(t))
	send(f)
	var stamp int64
	must(0, f.db.Session().Query(`SELECT max(WRITETIME(value)) FROM $keyspace.troupe_ready WHERE cluster = ? AND class = 'ready' AND lane IN ?`,
		f.ring.Cluster, f.lanes("ready")).Scan(&stamp))
	f.equal("timestamp, which any clock exceeds", stamp, 1)
	for _, f := range []*fixture{released, f} {
		f.commit(f.mail("a", driver.Mail{Acks: acks(f.receive("a"))}))
		f.equal("hints", f.hints("ready", ""), 0)
		f.equal("pending", f.pending(), 0)
		f.expectRoom("a")
	}
}

// expectRoom sends with a limit that only an empty inbox meets.
func (f *fixture) expectRoom(id string) {
	b := f.sends(text(id, "m"))
	b.Limit.Messages = 1
	f.retry(func(ctx context.Context) error { return f.db.Enqueue(ctx, b) })
}

// lateCommits loses the answers to eight commits. Their process repeats them, or another one, or none.
func (k keyspace) lateCommits(t *testing.T) {
	for _, repeater := range []string{"same", "other", "none"} {
		var losing atomic.Bool
		f := newFixture(t, k.openFaulty(t, func(request []byte) servertest.Fault {
			if losing.Load() && isTransaction(request, "") {
				return servertest.LoseAnswer
			}
			return servertest.Deliver
		}))
		var writes []driver.Write
		var ids []string
		for i := range 8 {
			id := fmt.Sprint(i)
			f.send(slices.Repeat([]driver.Message{text(id, "m")}, size(20, 256))...)
			f.load(id, 0)
			writes, ids = append(writes, f.mail(id, driver.Mail{Acks: acks(f.receive(id))})), append(ids, id)
		}
		losing.Store(true)
		f.equal("unknown outcome", errors.Is(f.db.Commit(t.Context(), batch("w", 1, writes...)), store.ErrUnknown), true)
		losing.Store(false)
		f.equal("backlogs", must(f.db.Backlogs(t.Context(), f.ring, ids)), make([]driver.Backlog, 8))
		if repeater != "same" {
			f.db = k.open(t)
		}
		if repeater != "none" {
			f.commit(writes...)
		}
		if repeater == "same" {
			f.equal("hints before any scan", f.hints("ready", ""), 0)
		}
		f.db.SettlePatiently()
		f.equal("pending in the first scan, repeated by "+repeater, f.pending(), 0)
		f.expectRoom(ids[0])
	}
}
