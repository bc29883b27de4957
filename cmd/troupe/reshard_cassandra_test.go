//go:build acceptance

package main

import (
	"fmt"
	"testing"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/testing/servertest"
)

func reshardCreatesNothing(t *testing.T, address string) {
	c, url := &cluster{t: t}, "cassandra://"+address+"/other?replication=1"
	config := gocql.NewCluster(address)
	config.Timeout = time.Minute
	session, err := config.CreateSession()
	c.check(err)
	defer session.Close()
	wantRefusal := func(url, objects string, want int) {
		c.want("reshard --yes "+url+" purse 7", exitFailure, "troupe migrate")
		var got int
		c.check(session.Query(`SELECT count(*) FROM system_schema.` + objects + ` WHERE keyspace_name = 'other'`).Scan(&got))
		if got != want {
			t.Errorf("after refusing %s: %d %s, want %d", url, got, objects, want)
		}
	}
	wantRefusal(url, "keyspaces", 0)
	c.check(session.Query(`CREATE KEYSPACE other WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}`).Exec())
	wantRefusal(url, "tables", 0)
	c.want("migrate "+url, 0, "up to date")
	c.check(session.Query(`DROP TABLE other.troupe_heads`).Exec())
	wantRefusal(url, "tables", 9)
}

func BenchmarkCassandraReshard(b *testing.B) {
	address := servertest.CassandraOptions{Production: true}.Start(b).Address
	benchmarkReshard(b, watchedKeyspace(b, address, "small"), watchedKeyspace(b, address, "large"))
}

// watchedKeyspace relies on the version that every transaction on an entity writes.
func watchedKeyspace(b *testing.B, address, keyspace string) watchedDatabase {
	url := "cassandra://" + address + "/" + keyspace + "?replication=1"
	mustRun(b, "migrate", url)
	session, err := gocql.NewCluster(address).CreateSession()
	noError(b, err)
	b.Cleanup(session.Close)
	return watchedDatabase{url, func() string {
		var kind string
		var written, rows, latest int64
		it := session.Query(`SELECT kind, WRITETIME(version) FROM ` + keyspace + `.troupe_records`).Iter()
		for it.Scan(&kind, &written) {
			if kind == "entity" {
				rows, latest = rows+1, max(latest, written)
			}
		}
		noError(b, it.Close())
		return fmt.Sprint(rows, latest)
	}}
}
