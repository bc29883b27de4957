//go:build acceptance

package main

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/storage/startup"
	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/driver"
)

func TestCassandra(t *testing.T) {
	address := servertest.StartCassandra(t).Address
	url := "cassandra://" + address + "/test?replication=1"
	t.Run("ReshardCreatesNothing", func(t *testing.T) { reshardCreatesNothing(t, address) })
	t.Run("CountsTheEntities", func(t *testing.T) { migrateCountsTheEntities(t, url) })
	t.Run("NamesTheFeedsThatItTurnsOn", func(t *testing.T) { namesTheFeedsThatItTurnsOn(t, address) })
	t.Run("ExactlyOnce", func(t *testing.T) { exactlyOnceOnCassandra(t, url) })
	t.Run("Inventory", func(t *testing.T) {
		useToken(t)
		own := "cassandra://" + address + "/inventory?replication=1"
		checkInventory(repairClusterOn(t, own), 1)
		other := repairClusterOn(t, sqliteURL(t))
		live := repairClusterOn(t, own)
		subscribeAnn(live)
		live.stop()
		newNewsletter().deploy(other, 1)
		restoreAnn(other, own)
		other.stop()
	})
	t.Run("Reshard", func(t *testing.T) {
		c := &cluster{t: t}
		c.want("migrate "+url, 0, "up to date")
		testReshard(t, url)
	})
	t.Run("MendBadRecords", func(t *testing.T) {
		useToken(t)
		(&cluster{t: t}).want("migrate "+url, 0, "up to date")
		mendBadRecords(repairClusterOn(t, url), 20)
	})
	t.Run("NewClusterIsRefused", func(t *testing.T) { newClusterIsRefused(t, url) })
}

func migrateCountsTheEntities(t *testing.T, url string) {
	ctx := t.Context()
	db, err := cassandra.Open(ctx, cassandra.Config{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	owner := driver.Ownership{Shard: driver.Shard{Cluster: "c", Type: "t", ID: "1"}, Epoch: driver.Epoch{Term: 1}}
	for i := range 2 {
		want := fmt.Sprintln("the schema is up to date; entities indexed:", i+1)
		w := driver.Write{Ownership: owner, Entity: strings.Repeat("a", i+1), Events: []driver.Record{{Seq: 1, Name: "e"}}}
		if err := errors.Join(db.Claim(ctx, owner), db.Commit(ctx, driver.Batch{Writer: "w", Number: int64(i + 1), Writes: []driver.Write{w}})); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		if code := run(ctx, &cluster{}, []string{"migrate", url}, nil, &out, &out); code != 0 || out.String() != want {
			t.Errorf("migrate: exit %d, %q; want %q", code, &out, want)
		}
	}
}

func namesTheFeedsThatItTurnsOn(t *testing.T, address string) {
	ctx, url := t.Context(), "cassandra://"+address+"/feedless?replication=1"
	db, err := cassandra.Open(ctx, cassandra.Config{URL: url + "&feeds=cart:0&feeds=order:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for _, typ := range []string{"cart", "order", "user"} {
		owner := driver.Ownership{Shard: driver.Shard{Cluster: "c", Type: typ, ID: "1"}, Epoch: driver.Epoch{Term: 1}}
		w := driver.Write{Ownership: owner, Entity: "a", Events: []driver.Record{{Seq: 1, Name: "e"}}}
		if err := errors.Join(db.Claim(ctx, owner), db.Commit(ctx, driver.Batch{Writer: typ, Number: 1, Writes: []driver.Write{w}})); err != nil {
			t.Fatal(err)
		}
	}
	const done = "the schema is up to date; entities indexed: 3\n"
	for _, want := range []string{
		`turning on the feeds of type "order" in cluster "c", and copying all its stored events, because the URL has no feeds=order:0` + "\n" + done,
		done,
	} {
		var out strings.Builder
		if code := run(ctx, &cluster{}, []string{"migrate", url + "&feeds=cart:0"}, nil, &out, &out); code != 0 || out.String() != want {
			t.Errorf("exit %d, %q; want %q", code, &out, want)
		}
	}
}

func newClusterIsRefused(t *testing.T, url string) {
	db, err := cassandra.Open(t.Context(), cassandra.Config{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Bootstrap(t.Context(), "former", "1", time.Second); err != nil {
		t.Fatal(err)
	}
	for name, refused := range map[string]bool{"former": false, "renamed": true} {
		err := startup.Check(t.Context(), db, name, false, slog.New(slog.DiscardHandler))
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "former") {
			t.Errorf("cluster %s: %v; want a refusal that names the other: %v", name, err, refused)
		}
	}
}
