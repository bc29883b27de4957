//go:build acceptance

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/storage/storecopy"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/transport"
)

// A moving is a store on SQLite or PostgreSQL, and a keyspace that does not exist yet.
type moving struct {
	*copying
	onPostgres bool
	keyspace   string
	to         string // its URL
	session    *gocql.Session
}

var movedKeyspaces atomic.Int32

func TestCassandraCopy(t *testing.T) {
	sql, server := pgtest.New(t), servertest.StartCassandra(t)
	config := gocql.NewCluster(server.Address)
	config.Timeout = time.Minute
	session, err := config.CreateSession()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(session.Close)
	newMoving := func(t *testing.T, onPostgres bool) *moving {
		keyspace := fmt.Sprint("moved", movedKeyspaces.Add(1))
		return &moving{newCopying(t, sql), onPostgres, keyspace, "cassandra://" + server.Address + "/" + keyspace + "?replication=1", session}
	}
	t.Run("outlasts a restart", func(t *testing.T) { moveOutlastsARestart(newMoving(t, true), server) })
	t.Run("example", func(t *testing.T) { moveExample(newMoving(t, true)) })
	// The server makes one schema change at a time. With more copies at once, a change can wait longer than the driver does.
	slots := make(chan struct{}, 2)
	for name, test := range map[string]func(*moving){
		"both/keeps everything":                moveKeepsEverything,
		"both/refuses what it must":            moveRefusals,
		"both/refuses an unused store":         moveRefusesAnUnusedStore,
		"both/notices a write":                 moveNoticesAWrite,
		"postgres/keeps open work":             moveKeepsOpenWork,
		"postgres/erases in each feed":         func(m *moving) { moveErasesInEachFeed(m, "", 4, 7) },
		"sqlite/goes on in shared feeds":       func(m *moving) { moveErasesInEachFeed(m, "&feeds=purse:2", 5) },
		"sqlite/keeps keys for messages":       moveKeepsKeysForMessages,
		"sqlite/large entities, in UTF-16":     moveOfLargeEntities,
		"sqlite/interrupted, or verifying":     moveInterrupted,
		"postgres/with a role that only reads": moveWithAReadOnlyRole,
	} {
		sources, name, _ := strings.Cut(name, "/")
		for source := range strings.FieldsSeq(strings.Replace(sources, "both", "sqlite postgres", 1)) {
			t.Run(source+"/"+name, func(t *testing.T) {
				t.Parallel()
				slots <- struct{}{}
				defer func() { <-slots }()
				test(newMoving(t, source == "postgres"))
			})
		}
	}
}

// from returns the URL of the source.
func (m *moving) from() string {
	if m.onPostgres {
		return m.url + "&troupe.schema=" + m.keyspace
	}
	return "sqlite:" + m.path
}

func (m *moving) openSource() store.Store {
	if !m.onPostgres {
		return m.source()
	}
	m.schema = m.keyspace
	return m.target()
}

func (m *moving) inSource(statements string) {
	m.Helper()
	if m.onPostgres {
		m.inSchema(statements, "")
	} else {
		m.inFile(statements, "")
	}
}

// seedSource leaves a closed store, and returns its contents.
func (m *moving) seedSource() string {
	m.Helper()
	db := m.openSource()
	m.seed(db)
	want := m.contents(db)
	m.check(db.Close())
	return want
}

func (m *moving) move(code int, texts ...string) string {
	m.Helper()
	var out strings.Builder
	if got := run(m.ctx, nil, []string{"copy", m.from(), m.to}, nil, &out, &out); got != code {
		m.Fatalf("exit code %d, want %d:\n%s", got, code, &out)
	}
	m.contains(&out, texts...)
	return out.String()
}

// moveWith runs a copy, and f at the first row of a step.
func (m *moving) moveWith(ctx context.Context, step string, f func()) (retries int64, _ error) {
	m.Helper()
	driver, err := moveSource(m.from(), "")
	m.check(err)
	from, err := driver.OpenReader(m.ctx, m.from(), "", time.Minute)
	m.check(err)
	defer from.Close()
	var repeated atomic.Int64
	progress := func(now string, done, _ int64) {
		if now == step && done == 1 {
			f()
		}
	}
	job := storecopy.Move{From: from, Timeout: 4 * time.Minute, Progress: progress, Retrying: func(error) { repeated.Add(1) }}
	_, err = drivers.Stores["cassandra"].MoveFrom(ctx, m.to, job)
	return repeated.Load(), err
}

func (m *moving) moved() *cassandra.Store {
	m.Helper()
	db, err := cassandra.Open(m.ctx, cassandra.Config{URL: m.to})
	m.check(err)
	m.Cleanup(func() { _ = db.Close() }) // never fails
	return db
}

func (m *moving) cql(statement string, into ...any) {
	m.Helper()
	q := m.session.Query(strings.ReplaceAll(statement, "$keyspace", m.keyspace))
	if len(into) > 0 {
		m.check(q.ScanContext(m.ctx, into...))
	} else {
		m.check(q.ExecContext(m.ctx))
	}
}

func (m *moving) wantNoKeyspace() {
	m.Helper()
	var found int
	m.cql(`SELECT count(*) FROM system_schema.keyspaces WHERE keyspace_name = '$keyspace'`, &found)
	m.equal("keyspaces", found, 0)
}

func (m *moving) wantUnfinished(err error) {
	m.Helper()
	advice := "DROP KEYSPACE " + m.keyspace
	m.contains(err, "nodes refuse an unfinished copy", advice)
	_, err = cassandra.Open(m.ctx, cassandra.Config{URL: m.to})
	m.contains(err, "is running or was interrupted", advice)
	m.move(exitFailure, "is running or was interrupted", advice)
}

func moveKeepsEverything(m *moving) {
	m.firstValue = make([]byte, driver.MaxValue)
	_, _ = rand.Read(m.firstValue) // never fails
	want, files := m.seedSource(), m.files()
	out := m.move(0, "step 1 of 3: 0% of the rows are checked", "step 3 of 3: 0% of the rows are verified", "rows are copied and verified")
	m.equal("the release is limited", strings.Contains(out, "only release"), false)
	m.equal("the source's files", m.files(), files)
	db := m.moved()
	m.equal("contents", m.contents(db), want)
	m.equal("the source's contents", m.contents(m.openSource()), want)
	m.move(exitFailure, "is not empty", "nothing was written")
	m.wantCountersGoOn(db)

	owners, err := db.KeyOwners(m.ctx, copyRing, []driver.UniqueKey{{Index: "i", Key: "\x00\xffé"}, {Index: "i", Key: "\x00\xffa"}})
	m.equal("owners of unique keys", []any{owners, err}, `[[é ] <nil>]`)
	taker := driver.Write{Ownership: copyOwner, Entity: "taker", Snapshot: &driver.Snapshot{Record: driver.Record{Seq: 50, Name: "s"}}}
	taker.Entries = []driver.IndexEntries{{Index: "i", Keys: []string{"\x00\xffé"}, Unique: true}}
	err = db.Commit(m.ctx, driver.Batch{Writer: "w", Number: 1, Writes: []driver.Write{taker}})
	m.equal("a unique key is taken", errors.Is(err, store.ErrKeyTaken), true)
	m.commit(db, driver.Write{Entity: "é", After: 2, Entries: []driver.IndexEntries{{Index: "i", Unique: true}}, Mail: driver.Mail{Cancels: []string{"daily"}}})
	m.commit(db, taker)
	reminders, err := db.Reminders(m.ctx, copyRing, "é", "", 9)
	m.equal("reminders after a cancellation", []any{len(reminders), err}, "[0 <nil>]")
}

// wantCountersGoOn checks the numbers that [copying.seed] has reached.
func (m *moving) wantCountersGoOn(db *cassandra.Store) {
	err := db.Claim(m.ctx, driver.Ownership{Shard: copyOwner.Shard, Epoch: driver.Epoch{Term: 7}})
	m.equal("an earlier epoch is stale", errors.Is(err, store.ErrStaleEpoch), true)
	_, err = db.Bootstrap(m.ctx, "shop", "second", time.Hour)
	m.check(err)
	generation, err := db.Register(m.ctx, driver.Runner{Cluster: "shop", ClusterID: "second", Address: "new:1", Incarnation: 2}, time.Hour)
	m.equal("generation", []any{generation, err}, "[2 <nil>]")
	lease, err := db.Acquire(m.ctx, "released", "new", time.Hour)
	m.equal("the token of a lease", []any{lease.Token, err}, "[2 <nil>]")
	lease, err = db.Holder(m.ctx, "held")
	m.equal("a lease of an hour", []any{lease.Owner, lease.Left > 50*time.Minute, err}, "[old true <nil>]")
	token, err := db.AcquireRingLease(m.ctx, copyRing, driver.RingLease{Runner: "new"}, time.Minute)
	m.equal("the token of a ring lease", []any{token, err}, "[2 <nil>]")
	locks, err := db.LockShards(m.ctx, copyRing, "new", token, []string{"1"})
	m.equal("a lock's term", []any{locks[0].Epoch.Term, err}, "[8 <nil>]")
	term, err := db.RaiseTerm(m.ctx, copyRing, 0)
	m.equal("the next term", []any{term, err}, "[9 <nil>]")

	m.commit(db, driver.Write{
		Entity: "a", After: 2, Events: []driver.Record{{Seq: 3, Name: "next"}},
		Mail: driver.Mail{Outbox: []driver.Message{{Type: "stock", Entity: "b", Sent: 4}}},
	})
	last := int64(2*len(copyIDs) + 1)
	events, err := db.ReadEvents(m.ctx, copyRing, []driver.Offset{{Shard: "0", Position: last}}, 9)
	m.equal("the next event", []any{len(events[0]), events[0][0].Position, events[0][0].Name, err}, []any{1, last + 1, "next", nil})
	pages, err := db.Receive(m.ctx, copyRing, []string{"b"}, 1)
	m.equal("the order of messages", []any{pages[0].Messages[0].Sent, pages[0].Messages[1].Sent, err}, "[1 4 <nil>]")
	m.check(db.RecordFailure(m.ctx, "shop", pages[0].Messages[0], true, 0))
	letters, err := db.DeadLetters(m.ctx, "shop", 1, 9)
	m.equal("the next dead letter", []any{letters[0].ID, err}, "[3 <nil>]")
}

func moveRefusals(m *moving) {
	db := m.openSource()
	m.seed(db)
	runner := driver.Runner{Cluster: "shop", ClusterID: "first", Address: "live:1", Incarnation: 2}
	generation, err := db.Register(m.ctx, runner, time.Minute)
	m.check(err)
	m.move(exitFailure, "stop all nodes first", "live:1")
	m.check(errors.Join(db.Remove(m.ctx, runner, generation), db.Close()))

	large := `zeroblob(11 << 20)`
	if m.onPostgres {
		large = `convert_to(repeat('x', 11 << 20), 'UTF8')`
	}
	for _, tt := range []struct{ damage, mend, want string }{
		{`UPDATE journal_snapshots SET data = ` + large + ` WHERE entity = 'b'`, `UPDATE journal_snapshots SET data = (SELECT data FROM journal_events WHERE entity = 'b') WHERE entity = 'b'`, `entity "b" cannot be stored in Cassandra: it has 115`},
		{`UPDATE projections SET type = 'workflow.x' WHERE name = 'rebuilt'`, `UPDATE projections SET mode = 'retired' WHERE name = 'rebuilt'`, `projection "rebuilt" reads type "workflow.x"`},
		{`UPDATE journal_events SET shard = -shard WHERE entity = 'b'`, `UPDATE journal_events SET shard = abs(shard)`, `its column shard refers to a row that does not exist`},
	} {
		m.inSource(tt.damage)
		m.move(exitFailure, tt.want, "nothing was written")
		m.wantNoKeyspace()
		m.inSource(tt.mend)
	}
	_, err = m.moveWith(m.ctx, storecopy.Checked, func() {
		m.cql(`CREATE KEYSPACE $keyspace WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1} AND durable_writes = false`)
	})
	m.contains(err, "prepare the target's tables", "durable_writes", "this command has copied no row")
	m.equal("the error invites a repeat", strings.Contains(err.Error(), "repeat"), false) // a change of the schema may be under way
	m.cql(`ALTER KEYSPACE $keyspace WITH durable_writes = true`)
	m.equal("the exit code of migrate", run(m.ctx, nil, []string{"migrate", m.to}, nil, io.Discard, io.Discard), 0) // empty tables are accepted

	// The copy cannot close a keyspace that another has renamed, just as without the permission ALTER. Nodes then accept it.
	m.cql(`ALTER TABLE $keyspace.troupe_archive RENAME bucket TO bucket_since_release_0_11`)
	out := m.move(exitFailure, "permission ALTER", "a node would start on an empty store")
	m.equal("the error promises a refusal", strings.Contains(out, "nodes refuse"), false)
	m.cql(`ALTER TABLE $keyspace.troupe_archive RENAME bucket_since_release_0_11 TO bucket`)
	m.move(0)
}

func moveRefusesAnUnusedStore(m *moving) {
	db := m.openSource()
	m.move(exitFailure, "no node has used the source", "--schema", "nothing was written")
	m.wantNoKeyspace()

	node, err := troupe.Start(m.ctx, troupe.Config{Store: db, Transport: transport.NewMemory(), Log: slog.New(slog.DiscardHandler)})
	m.check(err)
	m.check(errors.Join(node.WhenUp(m.ctx), node.Leave(m.ctx), db.Close()))
	m.move(0, "copied and verified") // although it has no entity
}

func moveNoticesAWrite(m *moving) {
	m.seedSource()
	_, err := m.moveWith(m.ctx, storecopy.Verified, func() { m.inSource(`UPDATE inbox_messages SET attempts = 7`) })
	m.contains(err, "was changed during the copy")
	m.wantUnfinished(err)
}

func moveInterrupted(m *moving) {
	want := m.seedSource()
	ctx, interrupt := context.WithCancel(m.ctx)
	_, err := m.moveWith(ctx, storecopy.Copied, interrupt)
	m.contains(err, "interrupted")
	m.wantUnfinished(err)
	m.cql(`DROP KEYSPACE $keyspace`)

	// Each change stands for a server that has lost or altered a row. It has a higher timestamp than the copy's rows.
	for _, change := range []string{
		`DELETE FROM $keyspace.troupe_feed WHERE cluster = 'shop' AND type = 'stock' AND shard = '0' AND bucket = 0 AND position = 4`,
		`UPDATE $keyspace.troupe_records SET header = '{}' WHERE kind = 'entity' AND cluster = 'shop' AND type = 'stock' AND id = 'b'`,
		`DELETE FROM $keyspace.troupe_records WHERE kind = 'entity' AND cluster = 'shop' AND type = 'stock' AND id = 'b' AND part = 'result'`,
	} {
		_, err = m.moveWith(m.ctx, storecopy.Copied, func() { m.cql(change) })
		m.contains(err, "differ from the")
		m.wantUnfinished(err)
		m.cql(`DROP KEYSPACE $keyspace`)
	}
	m.move(0)
	m.equal("contents", m.contents(m.moved()), want)
}

func moveOutlastsARestart(m *moving, server *servertest.Cassandra) {
	want, restarted := m.seedSource(), make(chan struct{})
	retries, err := m.moveWith(m.ctx, storecopy.Copied, func() {
		server.Kill()
		go func() {
			defer close(restarted)
			server.Start(m.T)
		}()
	})
	<-restarted
	m.equal("the copy, and whether it has repeated requests", []any{err, retries > 0}, "[<nil> true]")
	m.equal("contents", m.contents(m.moved()), want)
	for began := time.Now(); m.session.Query(`SELECT key FROM system.local`).Exec() != nil && time.Since(began) < 2*time.Minute; {
		time.Sleep(200 * time.Millisecond) // the tests' own session reconnects
	}
}

func moveWithAReadOnlyRole(m *moving) {
	want := m.seedSource()
	m.inSource(strings.ReplaceAll(`CREATE ROLE NAME LOGIN; ALTER ROLE NAME SET default_transaction_read_only = on; ALTER ROLE NAME SET statement_timeout = '5s';
		GRANT USAGE ON SCHEMA NAME TO NAME; GRANT SELECT ON ALL TABLES IN SCHEMA NAME TO NAME`, "NAME", m.keyspace))
	owner := m.url
	m.url += "&user=" + m.keyspace
	m.move(0)
	m.equal("contents", m.contents(m.moved()), want)

	m.url, m.keyspace = owner, m.keyspace+"x"
	m.move(exitFailure, "has no tables of Troupe")
	m.schema = m.keyspace
	m.check(postgres.Migrate(m.ctx, m.config()))
	m.inSource(`DELETE FROM migrations WHERE version_id = (SELECT max(version_id) FROM migrations)`)
	m.move(exitFailure, "troupe migrate")
}

// moveOfLargeEntities has more rows than a partition takes, and IDs that UTF-16 sorts in another order than UTF-8.
func moveOfLargeEntities(m *moving) {
	m.inFile(`PRAGMA encoding = 'UTF-16le'; CREATE TABLE own (a)`, "")
	db, ids, lease := m.source(), []string{"z", "ā", "\uffee", "😀"}, strings.Repeat("lease", 60)
	m.check(db.Claim(m.ctx, copyOwner))
	held, err := db.Acquire(m.ctx, lease, "old", time.Hour)
	m.check(errors.Join(err, db.Release(m.ctx, lease, "old", held.Token)))
	var keys []driver.ResultQuery
	for i, id := range ids {
		w := driver.Write{Entity: id}
		for seq := int64(1); seq <= 700; seq++ {
			w.Events = append(w.Events, driver.Record{Seq: seq, Name: "e", Data: fmt.Append(nil, id, seq)})
			if i%2 == 0 { // the scans of the two tables then have different entities
				w.Results = append(w.Results, driver.Result{Key: fmt.Sprint("key:", seq), Data: fmt.Appendf(nil, "%30d", seq), TTL: time.Hour})
				keys = append(keys, driver.ResultQuery{Entity: id, Key: fmt.Sprint("key:", seq)})
			}
		}
		m.commit(db, w)
		m.commit(db, driver.Write{Entity: id, After: 700, Snapshot: &driver.Snapshot{Record: driver.Record{Seq: 700, Name: "s", Data: make([]byte, 8<<20)}}})
	}
	read := func(db store.Store) string {
		var out strings.Builder
		for _, id := range ids {
			found, err := db.Load(m.ctx, copyRing, []driver.Query{{Entity: id, Limit: 1000}, {Entity: id, Limit: 1, Snapshot: true}})
			m.check(err)
			stored, err := db.ResultKeys(m.ctx, copyRing, id, "", 1000)
			fmt.Fprintln(&out, found[0].Events, len(found[1].Snapshot.Data), len(stored), err)
		}
		results, err := db.Results(m.ctx, copyRing, keys)
		for _, r := range results {
			fmt.Fprintln(&out, r.Key, r.Data, err)
		}
		return out.String()
	}
	want := read(db)
	m.check(db.Close())
	m.move(0, "only release 0.11.0")
	moved := m.moved()
	m.equal("contents", read(moved), want)
	m.commit(moved, driver.Write{Entity: "z", After: 700, Results: []driver.Result{{Key: "other", TTL: time.Hour}}}) // it archives the full partition
	keys = append(keys, driver.ResultQuery{Entity: "z", Key: "key:1"})
	m.equal("results after a commit", strings.Count(read(moved), "key:"), len(keys))
	next, err := moved.Acquire(m.ctx, lease, "new", time.Hour)
	m.equal("the token of a long name", []any{next.Token, err}, []any{held.Token + 1, nil})
}

// cluster returns one on the source, whose url the command "reshard" accepts.
func (m *moving) cluster(ring bool) *resharding {
	return newResharding(m.T, m.from(), m.openSource(), ring)
}

func (m *moving) moveCluster(r *resharding, texts ...string) {
	m.Helper()
	m.check(r.db.Close())
	m.move(0, texts...)
	r.db, r.url = m.moved(), m.to
}

// Keys, messages, reminders, limited tasks, runs and streams are open at the copy. The read models stay in their
// database. One is behind, and another is rebuilt afterwards.
func moveKeepsOpenWork(m *moving) {
	r, ids := m.cluster(true), purseIDs(5)
	n, purses, runs := r.startAll(4)
	model := r.newReadModel()
	behind := model.join(n, purses, "behind")
	model.join(n, purses, "rebuilt")
	r.pay(purses, ids, "first", 1)
	r.check(errors.Join(behind.CatchUp(r.ctx), behind.Pause(r.ctx)))
	r.pay(purses, ids, "unread", 0)
	cursors := r.leaveOpenWork(purses, runs, ids)
	r.stop(n)

	recorded := r.recordedBuild()
	m.moveCluster(r)
	r.equal("the recorded build", r.recordedBuild(), recorded)
	r.gate.Store(true)
	n, purses, runs = r.startAll(0)
	m.check(model.join(n, purses, "behind").Resume(r.ctx))
	m.check(model.join(n, purses, "rebuilt").Rebuild(r.ctx))
	r.finishOpenWork(purses, runs, ids, cursors)
	model.wantInOrder("behind", ids, 7)
	model.wantInOrder("rebuilt", ids, 7)
	r.eventually("Cassandra has recorded the build without Shards", true, func() any { return r.recordedBuild() != recorded })
}

// moveErasesInEachFeed has entities with events in several feeds, after resharding or because they go on in shared
// feeds. Half are deleted before the copy, while a projection is behind, and the others after it.
func moveErasesInEachFeed(m *moving, feeds string, shardCounts ...int) {
	m.to += feeds
	r, ids, events := m.cluster(false), purseIDs(12), 0
	early, late, kept := ids[:4], ids[4:8], ids[8:]
	model := r.newReadModel()
	erase := func(c *entity.Client[int], ids []string) {
		r.each(ids, func(id string) error {
			_, err := emptyPurse(r.ctx, c, id, 0)
			return err
		})
	}
	for i, shards := range shardCounts {
		if i > 0 {
			r.command("purse", shards, 0)
		}
		n := r.start()
		c := r.join(n, r.sharding(shards))
		r.check(model.join(n, c, "behind").Pause(r.ctx))
		for range 2 {
			events++
			r.pay(c, ids, fmt.Sprint(events), 1)
		}
		if i == len(shardCounts)-1 {
			erase(c, early)
		}
		r.stop(n)
	}

	m.moveCluster(r, "only release 0.11.0")
	n := r.start()
	c := r.join(n, r.sharding(0))
	r.pay(c, ids[4:], "moved", 1)
	erase(c, late)
	behind := model.join(n, c, "behind")
	r.check(errors.Join(behind.Resume(r.ctx), behind.CatchUp(r.ctx)))
	model.wantInOrder("behind", early, events)
	model.wantInOrder("behind", ids[4:], events+1)

	db := r.db.(*cassandra.Store)
	starts, err := db.Offsets(r.ctx, driver.ProjectionID{Cluster: r.name, Name: "behind"})
	r.check(err)
	for i := range starts {
		starts[i].Position = 0
	}
	r.eventually("events in the feeds", len(kept)*(events+1), func() any {
		_, err := db.ReleaseEvents(r.ctx, r.storeRing("purse"), 1000)
		r.check(err)
		pages, err := db.ReadEvents(r.ctx, r.storeRing("purse"), starts, 1000)
		r.check(err)
		return len(slices.Concat(pages...))
	})
	model.join(n, c, "new")
	model.wantInOrder("new", kept, events+1)
	for _, id := range kept {
		want := placement.JavaHash(id, shardCounts[len(shardCounts)-1])
		if feeds != "" {
			want %= 2
		}
		r.equal("the feed of "+id, db.FeedOf(r.storeRing("purse"), id), want)
	}
}

// moveKeepsKeysForMessages has two keys that expired days ago. The source has kept them for waiting messages, of which one is a
// repeat and one a new use.
func moveKeepsKeysForMessages(m *moving) {
	r, ids := m.cluster(false), []string{"repeated", "reused"}
	n := r.start()
	c := r.join(n, r.sharding(2))
	r.gate.Store(true)
	r.pay(c, ids, "rent", 100)
	r.stop(n)
	const day = 86_400_000_000
	m.inSource(fmt.Sprintf(`UPDATE journal_results SET kept_s = (expires - %d) / 1000000 WHERE key = 'key:rent'`, time.Now().UnixMicro()-3*day))

	n = r.start()
	c = r.join(n, r.sharding(2))
	r.each(ids, func(id string) error {
		return payPurse.SendAt(entity.WithKey(r.ctx, "rent"), c, id, time.Now().Add(time.Hour), 100)
	})
	r.stop(n)
	for id, sent := range map[string]int64{"repeated": time.Now().UnixMicro() - 3*day - day/2, "reused": time.Now().UnixMicro() - day} {
		m.inSource(fmt.Sprintf(`UPDATE inbox_messages SET due = 0, sent = %d, metadata = '%s' WHERE entity = '%s'`, sent, stampedAt(sent), id))
	}

	m.moveCluster(r)
	m.cql(`DELETE FROM $keyspace.troupe_records WHERE kind = 'entity' AND cluster = '` + r.name + `' AND type = 'purse' AND id IN ('repeated', 'reused') AND part = 'result'`) // as after a day
	c = r.join(r.start(), r.sharding(0))
	r.eventually("pending messages", 0, func() any {
		pending, err := r.db.Pending(r.ctx, r.name, driver.Position{}, math.MaxInt64, 9)
		r.check(err)
		return len(pending)
	})
	r.pay(c, ids[1:], "rent", 100) // a retry of the new use
	r.wantCents(c, ids[:1], 100)
	r.wantCents(c, ids[1:], 200)
	letters, err := r.db.DeadLetters(r.ctx, r.name, 0, 9)
	r.equal("dead letters", []any{letters, err}, "[[] <nil>]")
}

func stampedAt(sent int64) string {
	message := driver.Message{Sent: sent}
	inbox.StampKeyTimes(&message, 0)
	return message.Metadata
}

func moveExample(m *moving) {
	want := m.seedSource()
	m.Setenv("DATABASE_URL", m.from())
	m.Setenv("CASSANDRA_URL", m.to)
	Example_copyToCassandra()
	m.equal("contents", m.contents(m.moved()), want)
}
