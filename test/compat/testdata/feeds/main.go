// Feeds stores events on Cassandra, or projects them. The tests across releases build it with the previous release too.
//
// With -serve, it reads lines "PREFIX N". For each, 64 callers store one event of 100 bytes in each of N entities whose
// IDs have that prefix. It answers "done", with its numbers of requests and of lightweight transactions. Only the first
// command of an entity has an idempotency key.
package main

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store/cassandra"
)

var (
	database = flag.String("store", "", "a Cassandra URL with parameters")
	feeds    = flag.String("feeds", "", "the number of feeds, if not the default")
	cluster  = flag.String("cluster", "feeds", "the cluster's name")
	index    = flag.Bool("index", false, "first run Index, as troupe migrate does")
	events   = flag.Int("events", 0, "store this many events in one entity")
	lose     = flag.Bool("lose", false, "lose every append to a feed")
	project  = flag.Int("project", 0, "print the sequence numbers of this many projected events, or the failure")
	nodes    = flag.Int("nodes", 1, "run this many nodes, each with its own connections, and spread the callers over them")
	serve    = flag.Bool("serve", false, "take commands from the standard input")

	logs = entity.EventSourced("log", func(n *int, _ any) { *n++ }, entity.Event[[]byte]("noted"))
	note = entity.Method(logs, "note", func(n *int, c entity.Ctx, data []byte) (int, error) {
		c.Emit(data)
		return *n, nil
	})
)

type counter struct{ requests, transactions atomic.Int64 }

func (c *counter) ObserveQuery(context.Context, gocql.ObservedQuery) { c.requests.Add(1) }

func (c *counter) ObserveBatch(_ context.Context, b gocql.ObservedBatch) {
	c.requests.Add(1)
	if strings.Contains(b.Statements[0], " IF ") {
		c.transactions.Add(1)
	}
}

func main() {
	flag.Parse()
	ctx, count := context.Background(), new(counter)
	if *feeds != "" {
		*database += "&feeds=log:" + *feeds
	}
	observe := func(c *gocql.ClusterConfig) {
		c.QueryObserver, c.BatchObserver = count, count
		if *lose {
			c.ProtoVersion, c.Dialer = 4, servertest.CQLFaults(loseAppends)
		}
	}
	var all []*troupe.Node
	var clients []*entity.Client[int]
	for range *nodes {
		db := must(cassandra.Open(ctx, cassandra.Config{URL: *database, Configure: observe}))
		if *index {
			must(db.Index(ctx))
		}
		node := must(troupe.Start(ctx, troupe.Config{Name: *cluster, Store: db, NoFastFailover: true, Log: slog.New(slog.DiscardHandler)}))
		all, clients = append(all, node), append(clients, must(logs.Join(node, entity.Sharding{Shards: 1000})))
		must(0, node.WhenUp(ctx))
	}
	for range *events {
		store(clients, "a", 1, true)
	}
	if *project > 0 {
		printProjection(all[0], clients[0])
	}
	if *serve {
		serveCommands(clients, count)
	}
	for _, node := range all {
		must(0, node.Leave(ctx))
	}
}

func loseAppends(request []byte) servertest.Fault {
	if strings.Contains(string(request), `"events":[`) && strings.Contains(string(request), "\x04feed") {
		return servertest.LoseRequest
	}
	return servertest.Deliver
}

func serveCommands(clients []*entity.Client[int], count *counter) {
	for last := ""; ; {
		var prefix string
		var entities int
		if _, err := fmt.Scan(&prefix, &entities); err != nil {
			return
		}
		requests, transactions := count.requests.Load(), count.transactions.Load()
		store(clients, prefix, entities, prefix != last)
		last = prefix
		time.Sleep(500 * time.Millisecond) // for the writes that follow the replies
		fmt.Println("done", count.requests.Load()-requests, count.transactions.Load()-transactions)
	}
}

func store(clients []*entity.Client[int], prefix string, entities int, keyed bool) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	var callers sync.WaitGroup
	for caller := range 64 {
		callers.Go(func() {
			for i := caller; i < entities; i += 64 {
				ctx := ctx
				if keyed {
					ctx = entity.WithKey(ctx, rand.Text())
				}
				must(note(ctx, clients[caller%len(clients)], fmt.Sprint(prefix, i), make([]byte, 100)))
			}
		})
	}
	callers.Wait()
}

func printProjection(node *troupe.Node, client *entity.Client[int]) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	handler := projection.AtLeastOnce(func(_ context.Context, events []projection.Event) error {
		for _, e := range events {
			fmt.Print(e.Seq, " ")
		}
		return nil
	}, nil)
	p := must(projection.Join(node, client, projection.Config{Name: rand.Text(), Handler: handler}))
	for ; ; time.Sleep(200 * time.Millisecond) {
		s := must(p.Status(ctx))
		if s.Failure != "" || s.Position >= max(s.Head, int64(*project)) {
			fmt.Print(s.Failure)
			return
		}
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
