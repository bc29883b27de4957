// Interrupt stops a transaction of two entities on Cassandra after each of its five steps. With -heads, it prints
// what a new owner finds of them. It must build with release 0.5.0.
package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"log"
	"math"
	"sync/atomic"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/driver"
)

const steps = 5

var (
	database = flag.String("store", "", "a Cassandra URL")
	heads    = flag.Bool("heads", false, "take the entities over, and print their heads")
	index    = flag.Bool("index", false, "first run Index, as troupe migrate does")

	entities  = []string{"ann", "bob"}
	stepsLeft atomic.Int64
)

func main() {
	flag.Parse()
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	stepsLeft.Store(math.MaxInt64)
	db := must(cassandra.Open(ctx, cassandra.Config{URL: *database, Configure: func(c *gocql.ClusterConfig) {
		c.ProtoVersion, c.Dialer = 4, servertest.CQLFaults(loseLaterSteps)
	}}))
	if *index {
		must(db.Index(ctx))
	}
	for n := 1; n <= steps; n++ {
		ring := driver.TypeID{Cluster: fmt.Sprint("transaction", n), Type: "t"}
		if *heads {
			printHeads(ctx, db, ring)
		} else {
			interrupt(ctx, db, ring, n)
		}
	}
}

func loseLaterSteps(request []byte) servertest.Fault {
	if bytes.Contains(request, []byte("\x06entity")) && bytes.Contains(request, []byte("\x06anchor")) {
		stepsLeft.Add(-1)
	}
	if stepsLeft.Load() < 0 {
		return servertest.LoseRequest
	}
	return servertest.Deliver
}

func interrupt(ctx context.Context, db *cassandra.Store, ring driver.TypeID, after int) {
	stepsLeft.Store(int64(after))
	owner := driver.Ownership{Shard: ring.Shard("1"), Epoch: driver.Epoch{Term: 1}}
	check(db.Claim(ctx, owner))
	b := driver.Batch{Writer: ring.Cluster, Number: 1}
	for _, id := range entities {
		must(db.Load(ctx, ring, []driver.Query{{Entity: id, Limit: 1, Epoch: owner.Epoch}}))
		b.Writes = append(b.Writes, driver.Write{
			Ownership: owner, Entity: id, Transaction: "x", Events: []driver.Record{{Seq: 1, Name: "e"}},
			Results: []driver.Result{{Key: driver.CommitKey("x"), TTL: time.Hour}},
		})
	}
	if err := db.CommitAll(ctx, b); (err == nil) != (after == steps) {
		log.Fatalf("after %d steps: %v", after, err)
	}
}

// printHeads scans a cluster for messages, and then loads and writes each entity.
func printHeads(ctx context.Context, db *cassandra.Store, ring driver.TypeID) {
	owner := driver.Ownership{Shard: ring.Shard("1"), Epoch: driver.Epoch{Term: 2}}
	check(db.Claim(ctx, owner))
	must(db.Pending(ctx, ring.Cluster, driver.Position{}, math.MaxInt64, 10))
	for _, id := range entities {
		head := must(db.Load(ctx, ring, []driver.Query{{Entity: id, Limit: 1, Epoch: owner.Epoch}}))[0].Head
		w := driver.Write{Ownership: owner, Entity: id, After: head, Results: []driver.Result{{Key: "k"}}}
		check(db.Commit(ctx, driver.Batch{Writer: ring.Cluster + id, Number: 1, Writes: []driver.Write{w}}))
		fmt.Print(head)
	}
	fmt.Print(" ")
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
