//go:build acceptance

package cassandra_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/driver"
)

var (
	large    = flag.Bool("large", false, "run the tests of the features at full size")
	replicas = flag.Bool("replicas", false, "run the tests that start several servers")
)

func size(small, full int) int {
	if *large {
		return full
	}
	return small
}

func (k keyspace) openWith(t testing.TB, configure func(*gocql.ClusterConfig)) *cassandra.Store {
	f := must(cassandra.Open(t.Context(), cassandra.Config{URL: string(k), Configure: configure}))
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func (k keyspace) open(t testing.TB) *cassandra.Store { return k.openWith(t, nil) }

// besideOthers lets a cluster start in a keyspace that the tests share.
func besideOthers(c troupe.Config) troupe.Config {
	c.NewCluster = cmp.Or(c.Name, "troupe")
	return c
}

// openFaulty returns a store whose writes pass through faults.
func (k keyspace) openFaulty(t testing.TB, faults servertest.CQLFaults) *cassandra.Store {
	return k.openWith(t, func(c *gocql.ClusterConfig) { c.ProtoVersion, c.Dialer, c.Timeout = 4, faults, 5*time.Minute })
}

// isTransaction reports whether a request is a transaction on an entity with one of the IDs.
func isTransaction(request []byte, ids ...string) bool {
	for _, id := range ids {
		if bytes.Contains(request, []byte(id+"\x00\x00\x00\x06anchor")) {
			return true
		}
	}
	return false
}

// pause runs f on a new store until its first transaction on an entity. resume returns the result of f.
func (k keyspace) pause(t *testing.T, id string, f func(*cassandra.Store) error) (resume func() error) {
	reached, resumed, result := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	var seen atomic.Int32
	db := k.openFaulty(t, func(request []byte) servertest.Fault {
		if isTransaction(request, id) && seen.Add(1) == 1 {
			close(reached)
			<-resumed
		}
		return servertest.Deliver
	})
	go func() { result <- f(db) }()
	select {
	case <-reached:
	case err := <-result:
		t.Fatalf("no transaction on %s: %v", id, err)
	}
	return func() error {
		close(resumed)
		return <-result
	}
}

// eventually waits until get returns something that prints as want.
func eventually(t testing.TB, what string, want any, get func() any) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		got := fmt.Sprint(get())
		if got == fmt.Sprint(want) {
			return
		}
		if time.Since(began) > 3*time.Minute {
			t.Fatalf("%s: got %.500s, want %.500v", what, got, fmt.Sprint(want))
		}
	}
}

// A fixture is one entity type in a cluster of its own.
type fixture struct {
	testing.TB
	db    *cassandra.Store
	ring  driver.TypeID
	owner driver.Ownership
}

func newFixture(t testing.TB, db *cassandra.Store) *fixture { return newFixtureOf(t, db, "t") }

func newFixtureOf(t testing.TB, db *cassandra.Store, typ string) *fixture {
	f := &fixture{TB: t, db: db, ring: driver.TypeID{Cluster: rand.Text(), Type: typ}}
	f.takeOver()
	return f
}

func (f *fixture) takeOver() {
	f.owner = driver.Ownership{Shard: f.ring.Shard("1"), Epoch: driver.Epoch{Term: f.owner.Epoch.Term + 1}}
	f.retry(func(ctx context.Context) error { return f.db.Claim(ctx, f.owner) })
}

func (f *fixture) equal(what string, got, want any) {
	f.Helper()
	if got, want := fmt.Sprint(got), fmt.Sprint(want); got != want {
		f.Fatalf("%s: got %.500s, want %.500s", what, got, want)
	}
}

// retry repeats a request with an unknown outcome, with the timeout of a node.
func (f *fixture) retry(request func(context.Context) error) {
	f.Helper()
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(f.Context(), 10*time.Second)
		err := request(ctx)
		cancel()
		if !errors.Is(err, store.ErrUnknown) || time.Since(began) > 5*time.Minute {
			f.equal("request", err, nil)
			return
		}
	}
}

func text(to, data string) driver.Message {
	return driver.Message{Type: "t", Entity: to, Sent: time.Now().UnixMicro(), Data: []byte(data)}
}

func reminder(of, name string, due int64) driver.Message {
	m := text(of, name)
	m.Reminder, m.Due = name, due
	return m
}

func outbox(messages ...driver.Message) driver.Mail { return driver.Mail{Outbox: messages} }

func acks(messages []driver.Message) (all []driver.Ack) {
	for _, m := range messages {
		all = append(all, driver.Ack{Position: m.Position})
	}
	return all
}

func (f *fixture) mail(id string, mail driver.Mail) driver.Write {
	return driver.Write{Ownership: f.owner, Entity: id, Mail: mail}
}

func (f *fixture) commit(writes ...driver.Write) {
	f.Helper()
	f.retry(func(ctx context.Context) error { return f.db.Commit(ctx, batch("w", 1, writes...)) })
}

func (f *fixture) sends(messages ...driver.Message) driver.MessageBatch {
	return driver.MessageBatch{TypeID: f.ring, Writer: rand.Text(), Number: 1, Limit: driver.Backlog{Messages: 1 << 20, Bytes: 1 << 30}, Messages: messages}
}

func (f *fixture) send(messages ...driver.Message) {
	f.Helper()
	b := f.sends(messages...)
	f.retry(func(ctx context.Context) error { return f.db.Enqueue(ctx, b) })
}

func (f *fixture) load(id string, after int64) driver.History {
	f.Helper()
	var found []driver.History
	f.retry(func(ctx context.Context) (err error) {
		found, err = f.db.Load(ctx, f.ring, []driver.Query{{Entity: id, After: after, Limit: driver.MaxPage, Snapshot: true, Epoch: f.owner.Epoch}})
		return err
	})
	return found[0]
}

func (f *fixture) receive(id string) []driver.Message {
	f.Helper()
	var pages []driver.MessagePage
	f.retry(func(ctx context.Context) (err error) {
		pages, err = f.db.Receive(ctx, driver.TypeID{Cluster: f.ring.Cluster, Type: "t"}, []string{id}, time.Now().UnixMicro())
		return err
	})
	return pages[0].Messages
}

func (f *fixture) inbox(id string) string {
	f.Helper()
	var texts []string
	for _, m := range f.receive(id) {
		texts = append(texts, string(m.Data))
	}
	return strings.Join(texts, " ")
}

// pending counts the result of a scan.
func (f *fixture) pending() any {
	f.Helper()
	var page []driver.Message
	f.retry(func(ctx context.Context) (err error) {
		page, err = f.db.Pending(ctx, f.ring.Cluster, driver.Position{}, math.MaxInt64, 20_000)
		return err
	})
	return len(page)
}

// feed returns the events of shard 1.
func (f *fixture) feed() (all []driver.ShardEvent) {
	for after := int64(0); ; after = all[len(all)-1].Position {
		page := must(f.db.ReadEvents(f.Context(), f.ring, []driver.Offset{{Shard: "1", Position: after}}, driver.MaxPage))[0]
		if len(page) == 0 {
			return all
		}
		all = append(all, page...)
	}
}

func (f *fixture) keys() (all []string) {
	for after := ""; ; {
		ids, next, err := paging.ListIDs(f.Context(), f.db, f.ring, after, 100)
		all, after = append(all, must(ids, err)...), next
		if next == "" {
			return all
		}
	}
}

// count returns the number of the cluster's rows in a table that meet a condition.
func (f *fixture) count(table, where string, args ...any) (n int) {
	f.Helper()
	q := f.db.Session().Query(`SELECT count(*) FROM $keyspace.troupe_`+table+` WHERE cluster = ? AND `+where, append([]any{f.ring.Cluster}, args...)...)
	eventually(f, "count", nil, func() any { return q.Scan(&n) }) // the tombstones of the current second count
	return n
}

// lanes returns the lanes of a class that troupe_lanes lists.
func (f *fixture) lanes(class string) (all []int) {
	it := f.db.Session().Query(`SELECT lane FROM $keyspace.troupe_lanes WHERE cluster = ? AND class = ?`, f.ring.Cluster, class).Iter()
	for lane := 0; it.Scan(&lane); {
		all = append(all, lane)
	}
	return must(all, it.Close())
}

// hints counts the rows in those lanes.
func (f *fixture) hints(class, condition string) int {
	f.Helper()
	return f.count(tableOf(class), `class = ? AND lane IN ?`+condition, class, append(f.lanes(class), -1))
}

func tableOf(class string) string {
	if class == "ready" {
		return class
	}
	return "index"
}

// rows counts a part of an entity's partition.
func (f *fixture) rows(id, part string) int {
	return f.count("records", `kind = 'entity' AND type = ? AND id = ? AND part = ?`, f.ring.Type, id, part)
}

func errorOf[T any](_ T, err error) error { return err }
