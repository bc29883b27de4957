//go:build full || acceptance

package postgres

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

var (
	contendedTypes    = []string{"a", "b", "c"}
	contendedEntities = strings.Fields("event-a0 event-b0 event-c1 event-d2 state-a0 state-b0 state-c1 state-d1 state-e2")
)

// A workload has all kinds of write compete for a few entities, keys and shards.
type workload struct {
	*contest
	terms   [3][3]atomic.Uint64 // by type and shard
	numbers atomic.Int64
	changed sync.Map        // has each type, entity and sequence number that a commit has built on
	applied [2]atomic.Int64 // batches of owners, and transactions
}

// A seed fixes each worker's choices, but not their timing.
func TestAllKindsOfWriteDoNotDeadlock(t *testing.T) {
	for seed := range tier.Size[uint64](2, 20) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			l := &workload{contest: newContest(t)}
			l.prepare()
			if seed%2 == 1 { // writers that have failed go on sharing requests
				l.shared.aloneFor = 0
			}
			var all sync.WaitGroup
			for worker := range 9 {
				all.Go(func() { l.write(rand.New(rand.NewPCG(seed, uint64(worker))), worker%3, worker >= 6) })
			}
			all.Go(func() { l.maintain(rand.New(rand.NewPCG(seed, 9))) })
			all.Wait()
			l.check()
			l.expectNoDeadlock()
		})
	}
}

// prepare claims the shards, and has the server pause between rows, so that commits overlap on any machine.
func (l *workload) prepare() {
	for i := range 9 {
		l.claim(i/3, i%3)
	}
	execute(l.t, l.admin, `CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.001); RETURN coalesce(NEW, OLD); END'`)
	for table := range strings.FieldsSeq("shards inbox_messages journal_events journal_results journal_snapshots journal_index_entries") {
		execute(l.t, l.admin, `CREATE TRIGGER pause BEFORE INSERT OR UPDATE OR DELETE ON `+table+` FOR EACH ROW WHEN (random() < 0.3) EXECUTE FUNCTION pause()`)
	}
}

func (l *workload) check() {
	batches, transactions := l.applied[0].Load(), l.applied[1].Load()
	if batches < 30 || transactions < 5 {
		l.t.Errorf("only %d batches and %d transactions were applied", batches, transactions)
	}
	for what, query := range map[string]string{
		"positions are wrong or repeated": `SELECT FROM journal_events GROUP BY shard, position HAVING count(*) > 1 OR shard <= 0`,
		"entities differ from their unique keys": `SELECT FROM journal_snapshots s WHERE entity LIKE 'state%' AND data IS DISTINCT FROM (
			SELECT string_agg(key, '' ORDER BY key) FROM journal_index_entries WHERE type = s.type AND entity = s.entity AND is_unique)`,
	} {
		if n := scalar[int](l.t, l.admin, `SELECT count(*) FROM (`+query+`) wrong`); n > 0 {
			l.t.Errorf("%d %s", n, what)
		}
	}
}

// tolerate accepts the errors of a call that has lost against others.
func (l *workload) tolerate(err error) {
	const codeTimeout = "57014"
	lost := isOneOf(err, nil, errOutdated, store.ErrConflict, store.ErrStaleEpoch, store.ErrKeyTaken, store.ErrNoMessage, store.ErrAborted)
	if !lost && !hasCode(err, codeBusy, codeLockTimeout, codeTimeout) {
		l.t.Error(err)
		if server, ok := errors.AsType[*pgconn.PgError](err); ok {
			l.t.Log(server.Detail, "\n", server.Where)
		}
	}
}

func (l *workload) tenure(typ, shard int) driver.Ownership {
	t := tenureOf(fmt.Sprint(shard))
	t.Shard.Type, t.Epoch.Term = contendedTypes[typ], l.terms[typ][shard].Load()
	return t
}

func (l *workload) claim(typ, shard int) {
	t := l.tenure(typ, shard)
	t.Epoch.Term++
	l.tolerate(l.Claim(l.t.Context(), t))
	l.terms[typ][shard].Add(1)
}

func (l *workload) write(r *rand.Rand, typ int, transacts bool) {
	var b driver.Batch
	var err error
	for step := range 80 {
		if step%20 == 0 || errors.Is(err, store.ErrUnknown) { // an old writer stops binding
			b = driver.Batch{Writer: fmt.Sprint(l.numbers.Add(1)), Timeout: time.Second}
		}
		b.Number++
		b.Writes = nil
		transaction := fmt.Sprint(step + r.IntN(3))
		for _, i := range r.Perm(len(contendedEntities))[:1+r.IntN(3)] {
			if transacts && r.IntN(2) == 0 {
				typ = r.IntN(3)
			}
			w := l.randomWrite(r, typ, contendedEntities[i])
			if transacts {
				w.Transaction = transaction
			}
			if transacts || r.IntN(30) == 0 {
				w.Results = append(w.Results, markerOf(transaction)...)
			}
			b.Writes = append(b.Writes, w)
		}
		if b.Check() != nil && b.CheckAll() != nil { // two writes have drawn the same key
			b.Writes = b.Writes[:1]
		}
		commit, count := l.Commit, &l.applied[0]
		if transacts {
			commit, count = l.CommitAll, &l.applied[1]
		}
		err = commit(l.t.Context(), b)
		l.tolerate(err)
		if err == nil {
			b.Previous = b.Number
			count.Add(1)
			l.expectNoLostUpdate(b.Writes)
		}
	}
}

func (l *workload) expectNoLostUpdate(writes []driver.Write) {
	for i := range writes {
		w := &writes[i]
		if w.After == 0 || w.Head() == w.After { // a purged entity begins at 0 again
			continue
		}
		version := fmt.Sprintf("%v %s at %d", w.TypeID(), w.Entity, w.After)
		this := fmt.Sprintf("{transaction %q, %d events, snapshot %d, prune %d}", w.Transaction, len(w.Events), snapshotSeq(w), w.Prune)
		other, twice := l.changed.LoadOrStore(version, this)
		if twice {
			l.t.Errorf("both %s and %s have changed %s", other, this, version)
		}
	}
}

func (l *workload) randomWrite(r *rand.Rand, typ int, entity string) driver.Write {
	w := driver.Write{Ownership: l.tenure(typ, int(entity[len(entity)-1]-'0')), Entity: entity}
	found, err := l.Load(l.t.Context(), w.TypeID(), []driver.Query{{Entity: entity, Limit: 1, Snapshot: true}})
	l.tolerate(err)
	w.After = found[0].Head
	next := driver.Record{Seq: w.After + 1, Name: "r"}
	if w.After == 0 { // above the numbers of a purged entity
		next.Seq = 1000 * l.numbers.Add(1)
	}
	if strings.HasPrefix(entity, "state") {
		changeState(r, &w, next, string(found[0].Snapshot.Data))
	} else {
		changeEvents(r, &w, next)
	}
	for _, key := range r.Perm(3)[:r.IntN(3)] {
		w.Results = append(w.Results, driver.Result{Key: fmt.Sprint(w.After, "/", key)})
	}
	if r.IntN(3) == 0 {
		l.addMail(r, &w)
	}
	return w
}

// changeState stores a state whose bytes are its unique keys.
func changeState(r *rand.Rand, w *driver.Write, next driver.Record, state string) {
	kind, keys := r.IntN(6), strings.Split(state, "")
	if state == "" || kind < 3 {
		kind, keys = 0, []string{string('a' + r.Int32N(26)), string('a' + r.Int32N(26))}
		slices.Sort(keys)
		keys = slices.Compact(keys)
	}
	next.Data = []byte(strings.Join(keys, ""))
	w.Snapshot = &driver.Snapshot{Record: next}
	w.Entries = []driver.IndexEntries{{Index: "unique", Keys: keys, Unique: true}, {Index: "plain", Keys: keys}}
	switch kind {
	case 3:
		w.Snapshot = nil
	case 4:
		w.Entries = []driver.IndexEntries{{Index: "plain", ValueOnly: true}, {Index: "unique", ValueOnly: true}}
	case 5:
		w.Entries = nil
	}
}

func changeEvents(r *rand.Rand, w *driver.Write, next driver.Record) {
	switch r.IntN(6) {
	case 0: // a deletion, which may leave its events to a purge
		next.Data = driver.PurgeTime(time.Now().Add(100 * time.Millisecond))
		w.Snapshot, w.Prune = &driver.Snapshot{Record: next, Origin: next.Seq}, next.Seq*r.Int64N(2)
	case 1:
		w.Events, w.Snapshot, w.Prune = []driver.Record{next}, &driver.Snapshot{Record: next}, next.Seq-r.Int64N(2)
	default:
		w.Events = []driver.Record{next}
	}
}

func (l *workload) messages(r *rand.Rand) []driver.Message {
	page, err := l.Messages(l.t.Context(), owner.Shard.Cluster, driver.Position{}, 200)
	l.tolerate(err)
	rand.New(rand.NewPCG(r.Uint64(), 0)).Shuffle(len(page), func(i, j int) { page[i], page[j] = page[j], page[i] })
	return page
}

func (l *workload) addMail(r *rand.Rand, w *driver.Write) {
	for i, m := range l.messages(r) {
		if m.Type == w.TypeID().Type && m.Entity == w.Entity {
			w.Mail.Acks = append(w.Mail.Acks, driver.Ack{Position: m.Position, Next: m.Due + min(m.Due, 1)})
		} else if i < 2 && m.Due == 0 {
			w.Mail.Recalls = append(w.Mail.Recalls, driver.Recall{Type: m.Type, Entity: m.Entity, ID: m.ID})
		}
	}
	w.Mail.Acks = w.Mail.Acks[:min(len(w.Mail.Acks), r.IntN(3))]
	m := driver.Message{Type: w.TypeID().Type, Entity: w.Entity, Key: "k"}
	switch r.IntN(4) {
	case 0:
		w.Mail.Cancels = []string{driver.AllReminders}
	case 1:
		m.Reminder, m.Due = fmt.Sprint("r", r.IntN(2)), 1
		w.Mail.Cancels = []string{m.Reminder}
	}
	w.Mail.Outbox = []driver.Message{m}
}

// maintain makes the writes that are not commits.
func (l *workload) maintain(r *rand.Rand) {
	ctx := l.t.Context()
	for step := range 200 {
		typ, shard := r.IntN(3), r.IntN(3)
		ring := driver.TypeID{Cluster: owner.Shard.Cluster, Type: contendedTypes[typ]}
		var err error
		switch r.IntN(7) {
		case 0:
			l.claim(typ, shard)
		case 1:
			_, err = l.Put(ctx, l.tenure(typ, shard), fmt.Sprint(step), 0, []byte("v"))
		case 2:
			_, _, err = l.Purge(ctx, ring, "", 100, time.Now())
		case 3:
			_, err = l.DropIndex(ctx, ring, "plain", 100)
		case 4:
			_, err = l.ExpireResults(ctx, 100)
		case 5:
			_, err = l.DeleteReminder(ctx, ring, contendedEntities[r.IntN(len(contendedEntities))], "r0")
		case 6:
			if page := l.messages(r); len(page) > 0 {
				err = l.RecordFailure(ctx, ring.Cluster, page[0], step%2 == 0, 0)
			}
		}
		l.tolerate(err)
		wake.Sleep(ctx, 5*time.Millisecond)
	}
}
