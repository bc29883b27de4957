//go:build acceptance

package cassandra_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store/driver"
)

// An unevenConn delays each request by up to 100 ms, so the lanes of one page are read at different times.
type unevenConn struct{ net.Conn }

func (unevenConn) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	return unevenConn{conn}, err
}

func (c unevenConn) Write(p []byte) (int, error) {
	frame := slices.Clone(p)
	time.AfterFunc(rand.N(100*time.Millisecond), func() { _, _ = c.Conn.Write(frame) })
	return len(p), nil
}

// ranked is keyed for an index that is not unique.
func (f *fixture) ranked(id string, after int64, keys ...string) driver.Write {
	w := f.keyed(id, after, keys...)
	w.Entries[0].Unique = false
	return w
}

func entitiesOf(page []driver.IndexRow) (ids []string) {
	for _, r := range page {
		ids = append(ids, r.Entity)
	}
	return ids
}

func (k keyspace) leaderboard(t *testing.T) {
	reader := k.openWith(t, func(c *gocql.ClusterConfig) { c.ProtoVersion, c.Dialer = 4, unevenConn{} })
	for _, inTransaction := range []bool{false, true} {
		f := newFixture(t, k.open(t))
		for _, id := range strings.Split("abcdefghijkl", "") {
			f.commit(f.ranked(id, 0, id))
		}
		stop := repeat(t, func(_ context.Context, n int64) error {
			w := f.ranked("leader", n, fmt.Sprintf("z%06d", n))
			if !inTransaction {
				return f.outcome(f.db, w)
			}
			b := together(fmt.Sprint("score", n), w, write(f.owner, "game", n, 1))
			f.retry(func(context.Context) error { return f.db.CommitAll(f.Context(), b) })
			return nil
		})
		readPages := func() {
			for want, q := range map[string]driver.IndexRange{
				"[leader l k j i h g f e d]": {Index: "i", To: "\xff", Reverse: true, Limit: 10},
				"[leader]":                   {Index: "i", To: "\xff", Reverse: true, Limit: 1},
				"[k l leader]":               {Index: "i", From: "j", After: "j", To: "\xff", Limit: 10},
			} {
				rows, err := reader.IndexRows(t.Context(), f.ring, q)
				if got := fmt.Sprint(entitiesOf(rows)); err != nil || got != want {
					t.Errorf("the page: got %s, %v; want %s", got, err, want)
				}
			}
		}
		var readers sync.WaitGroup // they mostly wait for their delayed connection
		for range size(1, 5) {
			readers.Go(func() {
				for range size(10, 100) {
					readPages()
				}
			})
		}
		readers.Wait()
		stop()
		eventually(t, "after the last score", "[13 13 hints, 0 claims]", func() any { return []any{len(f.entries()), f.traces()} })
	}
}

// afterEntityRead calls a function after each read of an entity.
type afterEntityRead func()

func (f afterEntityRead) ObserveQuery(_ context.Context, q gocql.ObservedQuery) {
	if strings.HasPrefix(q.Statement, "SELECT header, data") {
		f()
	}
}

// slowPage pauses a scan until the forwarding hint has expired that it needs for an entity's move to the front.
func (k keyspace) slowPage(t *testing.T) {
	f := newFixture(t, k.open(t))
	f.commit(f.ranked("gone", 0, "1"))
	f.commit(f.ranked("mover", 0, "3"))
	var writes []driver.Write
	for i := range 24 { // their forwarding hints fill the first response of each lane
		id := fmt.Sprint("filler", i)
		f.commit(f.ranked(id, 0, numberedKeys(2, 40)...))
		writes = append(writes, f.ranked(id, 1, "z"))
	}
	f.commit(writes...)
	// A hint without its row makes the scan go on after its first read of an entity.
	must(0, f.db.Session().Query(`DELETE FROM $keyspace.troupe_records WHERE kind = 'entity' AND cluster = ? AND type = 't' AND id = 'gone'`, f.ring.Cluster).Exec())
	move := sync.OnceFunc(func() {
		f.commit(f.ranked("mover", 1, "0"))
		time.Sleep(7 * time.Second)
	})
	reader := k.openWith(t, func(c *gocql.ClusterConfig) { c.QueryObserver = afterEntityRead(move) })
	f.equal("the page", entitiesOf(must(reader.IndexRows(t.Context(), f.ring, driver.IndexRange{Index: "i", To: "4", Limit: 1}))), "[mover]")
}

// movedAway reads the front of a queue whose earlier members have just moved to its end.
func (k keyspace) movedAway(t *testing.T) {
	log := new(requestLog)
	f := newFixture(t, k.openWith(t, func(c *gocql.ClusterConfig) { c.QueryObserver = log }))
	f.commit(f.ranked("next", 0, "b"))
	for after, key := range []string{"a", "c"} {
		var writes []driver.Write
		for i := range 50 {
			writes = append(writes, f.ranked(fmt.Sprint(i), int64(after), key))
		}
		f.commit(writes...)
	}
	page := must(f.db.IndexRows(context.WithValue(t.Context(), loggedKey{}, log), f.ring, driver.IndexRange{Index: "i", To: "z", Limit: 1}))
	f.equal("the page and its requests", []any{entitiesOf(page), log.kinds}, "[[next] [read entity]]")
}
