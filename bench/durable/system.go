package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"reflect"
	"runtime"
	"strconv"
	"strings"
	"sync"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

type (
	counter struct{ N int }
	event   struct{ Text string }
	record  struct {
		N    int
		Text string
	}
)

const historyLength = 100_000

var (
	payload = strings.Repeat("x", 100)
	model   = persist.Model[counter]{
		Name: "counter", Apply: func(c *counter, _ any) { c.N++ },
		Options: persist.Options{Formats: []persist.Format{persist.Event[event]("event")}, SnapshotEvery: -1},
	}
	counters = entity.EventSourced(model.Name, model.Apply, entity.Event[event]("event"), entity.SnapshotEvery(-1))
	emit     = entity.Method(counters, "emit", func(s *counter, c entity.Ctx, n int) (int, error) {
		for range n {
			c.Emit(event{payload})
		}
		return s.N, nil
	})
	records = entity.Stored[record]("record")
	save    = entity.Method(records, "save", func(r *record, _ entity.Ctx, text string) (int, error) {
		*r = record{r.N + 1, text}
		return r.N, nil
	})
)

// A system is one node on one store.
type system struct {
	node    *troupe.Node
	client  *entity.Client[counter]
	records *entity.Client[record]
	history sync.Once // stores the events to replay
	epoch   store.Token
}

func newSystem(db store.Store) *system { return newNamedSystem("bench", db) }

// besideOthers lets the clusters of this program share a database. Package speed also builds the program with a release
// that lacks the setting.
func besideOthers(c troupe.Config) troupe.Config {
	if setting := reflect.ValueOf(&c).Elem().FieldByName("NewCluster"); setting.IsValid() {
		setting.SetString(c.Name)
	}
	return c
}

func newNamedSystem(cluster string, db store.Store) *system {
	node := must(troupe.Start(context.Background(), besideOthers(troupe.Config{Name: cluster, Store: db, Log: slog.New(slog.DiscardHandler)})))
	sharding := entity.Sharding{Shards: *shards, Idle: -1}
	return &system{node: node, client: must(counters.Join(node, sharding)), records: must(records.Join(node, sharding))}
}

func keyed() context.Context { return entity.WithKey(context.Background(), rand.Text()) }

func (s *system) commands(w workload) float64 {
	return rate(w.callers, func(i int) { must(emit(context.Background(), s.client, strconv.Itoa(i%w.entities), 1)) })
}

func (s *system) keyedCommands(w workload) float64 {
	return rate(w.callers, func(i int) { must(emit(keyed(), s.client, strconv.Itoa(i%w.entities), 1)) })
}

func (s *system) keyedSaves(w workload) float64 {
	return rate(w.callers, func(i int) { must(save(keyed(), s.records, strconv.Itoa(i%w.entities), payload)) })
}

// replay runs the recovery of an entity that starts.
func (s *system) replay() {
	journal := must(persist.Open(s.node, model))
	s.epoch++
	must(actor.Spawn(s.node, fmt.Sprint("replay", s.epoch), func(c *actor.Ctx[int]) (actor.Behavior[int], error) {
		if n := must(persist.RecoverAs(c, journal, journal.Singleton(s.epoch), "history")).State().N; n != historyLength {
			return nil, fmt.Errorf("replayed %d events", n)
		}
		return func(*actor.Ctx[int], int) error { return nil }, nil
	}))
}

func (s *system) puts() float64 {
	var at [64]store.Revision
	ring := driver.TypeID{Cluster: "bench", Type: rand.Text()}
	return rate(len(at), func(i int) {
		owner := driver.Ownership{Shard: ring.Shard(strconv.Itoa(i)), Epoch: driver.Epoch{Term: 1}}
		at[i] = must(s.node.Store().Put(context.Background(), owner, "key", at[i], []byte(payload)))
	})
}

// idle returns the growth of the live heap for each entity that has committed one event.
func (s *system) idle() float64 {
	const callers, each = 200, 100
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	before := heap()
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			for range each {
				must(emit(context.Background(), s.client, strings.Clone(rand.Text()[:12]), 1))
			}
		})
	}
	all.Wait()
	return (heap() - before) / (callers * each)
}
