// Package inboxtest tests durable messages on real databases, whose clocks cannot be virtual.
package inboxtest

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
)

// A Store is what the tests need of a database.
type Store interface {
	store.Store
	store.Inbox
	store.Reminders
}

// An expiringStore hides all results on demand, as if their TTL had passed.
type expiringStore struct {
	Store
	expired atomic.Bool
	noted   atomic.Bool // a keyed message has been changed
}

func (s *expiringStore) Results(ctx context.Context, r store.Ring, ids []store.CommandID) ([]store.Result, error) {
	if s.expired.Load() {
		return make([]store.Result, len(ids)), nil
	}
	return s.Store.Results(ctx, r, ids)
}

func (s *expiringStore) RecordFailure(ctx context.Context, cluster string, m store.Message, dead bool, next int64) error {
	err := s.Store.RecordFailure(ctx, cluster, m, dead, next)
	s.noted.CompareAndSwap(false, err == nil && m.Key != "")
	return err
}

// RunOutage lets a repeated payment wait beyond the first page of an inbox until its key has expired. An erasure
// of another entity is retried with one key across the same outage.
func RunOutage(t *testing.T, database Store) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	is := func(err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Fatalf("got error %v, want %v", err, want)
		}
	}
	db, wallets := &expiringStore{Store: database}, entity.Stored[int]("wallet")
	pay := entity.Method(wallets, "pay", func(paid *int, _ entity.Ctx, amount int) (int, error) {
		*paid += amount
		return *paid, nil
	})
	upload := entity.Method(wallets, "upload", func(paid *int, _ entity.Ctx, _ []byte) (int, error) {
		if !db.expired.Load() {
			return 0, entity.ErrTemporary
		}
		*paid++
		return *paid, nil
	})
	node, err := troupe.Start(ctx, troupe.Config{Name: "c" + rand.Text(), Store: db, Log: slog.New(slog.DiscardHandler)})
	is(err, nil)
	defer node.Kill()
	client, err := wallets.Join(node, entity.Sharding{Shards: 2})
	is(err, nil)
	var totals []int
	readTotal := func(id string) {
		total, err := pay.CallDurable(ctx, client, id, 0) // follows the waiting messages
		is(err, nil)
		totals = append(totals, total)
	}

	keyed := entity.WithKey(ctx, "k\xff")
	_, err = pay(keyed, client, "ann", 100)
	is(err, nil)
	is(upload.SendDurable(ctx, client, "ann", make([]byte, store.ReceiveBytes)), nil)
	is(pay.SendDurable(keyed, client, "ann", 100), nil)
	is(upload.SendDurable(ctx, client, "bob", nil), nil)
	is(client.Erase(keyed, "bob"), deliver.ErrPending)
	for !db.noted.Load() {
		is(ctx.Err(), nil)
		time.Sleep(100 * time.Millisecond)
	}
	db.expired.Store(true)
	readTotal("ann")
	readTotal("bob")
	db.expired.Store(false)
	is(client.Erase(keyed, "bob"), nil)
	readTotal("bob")
	if want := []int{101, 1, 0}; !slices.Equal(totals, want) {
		t.Errorf("ann's total, and bob's before and after the second erasure: got %v, want %v", totals, want)
	}
}
