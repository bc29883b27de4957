//go:build acceptance

package cassandra_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/storage/marker"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

// A hastyStore lets results expire in a second, and makes every message three days older.
type hastyStore struct{ *cassandra.Store }

func (s hastyStore) Commit(ctx context.Context, b driver.Batch) error {
	for _, w := range b.Writes {
		for i := range w.Results {
			w.Results[i].TTL = time.Second
		}
	}
	return s.Store.Commit(ctx, b)
}

func (s hastyStore) Receive(ctx context.Context, r driver.TypeID, ids []string, now int64) ([]driver.MessagePage, error) {
	pages, err := s.Store.Receive(ctx, r, ids, now)
	for _, page := range pages {
		for i := range page.Messages {
			m := &page.Messages[i]
			m.Sent -= (72 * time.Hour).Microseconds()
			aged := *m // its Due must stay, since it identifies the message
			aged.Due -= (72 * time.Hour).Microseconds()
			inbox.StampKeyTimes(&aged, 0)
			m.Metadata = aged.Metadata
		}
	}
	return pages, err
}

// saltedCodec encodes a value differently each time, as a cipher does.
type saltedCodec struct{ wire.Codec }

const saltSize = 8

func (saltedCodec) Name() string { return "salted" }

func (c saltedCodec) Append(to []byte, v any) ([]byte, error) {
	return c.Codec.Append(append(to, rand.Text()[:saltSize]...), v)
}

func (c saltedCodec) Decode(data []byte, v any) error {
	return c.Codec.Decode(data[min(len(data), saltSize):], v)
}

// delayedRepeat sends delayed repeats before and after their keys' results are stored. One reuses a key for another amount.
// The longest KeyTTL stands for one that was raised after the results were stored.
func (k keyspace) delayedRepeat(t *testing.T) {
	for ttl, codec := range map[time.Duration]wire.Codec{time.Hour: wire.CBOR, 24 * time.Hour: saltedCodec{wire.CBOR}, 100 * time.Hour: wire.CBOR} {
		f, wallets := newFixture(t, k.open(t)), entity.Stored[int]("wallet", entity.Codec(codec), entity.KeyTTL(ttl))
		pay := entity.Method(wallets, "pay", func(paid *int, _ entity.Ctx, amount int) (int, error) { *paid += amount; return *paid, nil })
		node := must(troupe.Start(t.Context(), besideOthers(troupe.Config{Name: "c" + rand.Text(), Store: hastyStore{f.db}, Log: slog.New(slog.DiscardHandler)})))
		t.Cleanup(node.Kill)
		client := must(wallets.Join(node, entity.Sharding{Shards: 1})).WithTimeout(time.Minute)
		later := func(key string, amount int) {
			must(0, pay.SendAt(entity.WithKey(t.Context(), key), client, "ann", time.Now().Add(6*time.Second), amount))
		}
		must(pay(entity.WithKey(t.Context(), "after"), client, "ann", 1))
		later("after", 1)
		later("after", 100)
		later("before", 10)
		must(pay(entity.WithKey(t.Context(), "before"), client, "ann", 10))
		later("new", 1000)
		eventually(t, "total", 1011, func() any { return must(pay(t.Context(), client, "ann", 0)) })
		eventually(t, "dead letters", 1, func() any { return len(must(deliver.DeadLetters(t.Context(), node, 0, 10))) })
	}
}

// A futureStore makes each message look as if it had been sent some time from now.
type futureStore struct {
	*cassandra.Store
	ahead atomic.Int64 // a time.Duration
}

func (s *futureStore) Enqueue(ctx context.Context, b driver.MessageBatch) error {
	for i := range b.Messages {
		b.Messages[i].Sent += time.Duration(s.ahead.Load()).Microseconds()
		inbox.StampKeyTimes(&b.Messages[i], 0)
	}
	return s.Store.Enqueue(ctx, b)
}

// reusedKey uses a key again after its lifetime, while its result is stored for twice as long.
func (k keyspace) reusedKey(t *testing.T) {
	db, wallets := &futureStore{Store: k.open(t)}, entity.Stored[int]("wallet", entity.Codec(saltedCodec{wire.CBOR}), entity.KeyTTL(time.Hour))
	pay := entity.Method(wallets, "pay", func(paid *int, _ entity.Ctx, amount int) (int, error) { *paid += amount; return *paid, nil })
	node := must(troupe.Start(t.Context(), besideOthers(troupe.Config{Name: "c" + rand.Text(), Store: db, Log: slog.New(slog.DiscardHandler)})))
	t.Cleanup(node.Kill)
	client, keyed := must(wallets.Join(node, entity.Sharding{Shards: 1})).WithTimeout(time.Minute), entity.WithKey(t.Context(), "rent")
	must(pay(keyed, client, "ann", 1))
	db.ahead.Store(int64(55 * time.Minute))
	must(0, pay.SendDurable(keyed, client, "ann", 1))
	db.ahead.Store(int64(70 * time.Minute))
	must(0, pay.SendDurable(keyed, client, "ann", 10))
	eventually(t, "total", 11, func() any { return must(pay(t.Context(), client, "ann", 0)) })
	if total, err := pay(keyed, client, "ann", 10); total != 11 || err != nil {
		t.Errorf("a retry of the second payment returns %d, %v; want 11", total, err)
	}
}

// trimmedTraces checks that traces are deleted, unless a message or a dead letter is old enough to need them.
func (k keyspace) trimmedTraces(t *testing.T) {
	f := newFixture(t, k.open(t))
	f.db.TrimOften()
	ids, sent := []string{"waiting", "delayed", "dead", "unkeyed"}, time.Now().UnixMicro()
	messages := []driver.Message{text(ids[0], "pay"), text(ids[1], "pay"), text(ids[2], "pay"), text(ids[3], "pay")}
	for i := range 3 {
		messages[i].Key, messages[i].Sent = "pay", sent
	}
	messages[1].Due = time.Now().Add(time.Hour).UnixMicro()
	f.send(messages...)
	must(0, f.db.RecordFailure(t.Context(), f.ring.Cluster, f.receive("dead")[0], true, 0))
	for round := range int64(3) {
		for _, id := range ids {
			w := f.state(id, round)
			for i := range 4 { // they fill the partition
				w.Results = append(w.Results, driver.Result{Key: fmt.Sprint("key:", round, i), Data: slices.Repeat([]byte{1}, driver.MaxValue), TTL: time.Millisecond})
			}
			f.commit(w)
		}
	}
	traceSize := func(id string, at int64) int {
		return len(must(f.db.Results(t.Context(), f.ring, []driver.ResultQuery{{Entity: id, Key: "key:0 0", TraceAt: at}}))[0].Data)
	}
	eventually(t, "a trace that nothing needs", 0, func() any { return traceSize("unkeyed", sent) })
	for _, id := range ids[:3] {
		f.equal("trace of "+id, traceSize(id, sent), marker.TraceTo-marker.TraceFrom)
		f.equal("trace for a later message", traceSize(id, time.Now().UnixMicro()), 0)
	}
}

// A shortLivedStore stores results as under a KeyTTL of one hour, until that is raised.
type shortLivedStore struct {
	*futureStore
	raised atomic.Bool
}

func (s *shortLivedStore) Commit(ctx context.Context, b driver.Batch) error {
	for _, w := range b.Writes {
		for i := 0; i < len(w.Results) && !s.raised.Load(); i++ {
			w.Results[i].TTL = 2*time.Hour + marker.KeyGrace
		}
	}
	return s.Store.Commit(ctx, b)
}

// reusedKeyThatNeverExpires uses an expired key again, after KeyTTL was raised beyond what Cassandra can expire.
func (k keyspace) reusedKeyThatNeverExpires(t *testing.T) {
	for _, ttl := range []time.Duration{6 * 365 * 24 * time.Hour, math.MaxInt64} {
		db, wallets := &futureStore{Store: k.open(t)}, entity.Stored[int]("wallet", entity.KeyTTL(ttl))
		pay := entity.Method(wallets, "pay", func(paid *int, _ entity.Ctx, amount int) (int, error) { *paid += amount; return *paid, nil })
		shortLived := &shortLivedStore{futureStore: db}
		node := must(troupe.Start(t.Context(), besideOthers(troupe.Config{Name: "c" + rand.Text(), Store: shortLived, Log: slog.New(slog.DiscardHandler)})))
		t.Cleanup(node.Kill)
		client, keyed := must(wallets.Join(node, entity.Sharding{Shards: 1})).WithTimeout(time.Minute), entity.WithKey(t.Context(), "rent")
		must(pay(keyed, client, "ann", 1))
		shortLived.raised.Store(true)
		db.ahead.Store(int64(70 * time.Minute))
		for range 3 {
			must(0, pay.SendDurable(keyed, client, "ann", 10))
		}
		must(0, pay.SendDurable(t.Context(), client, "ann", 1000))
		eventually(t, "the last message is handled", true, func() any { return must(pay(t.Context(), client, "ann", 0)) > 1000 })
		if total := must(pay(t.Context(), client, "ann", 0)); total != 1011 {
			t.Errorf("with a KeyTTL of %v, the total is %d; want 1011", ttl, total)
		}
	}
}
