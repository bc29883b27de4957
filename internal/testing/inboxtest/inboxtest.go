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
	"github.com/troupe-go/troupe/store/driver"
)

// An expiringStore lets the keys of the entity "ann" expire in a second, and can make messages three days older.
type expiringStore struct {
	store.Store
	agedUntil atomic.Int64 // applies to the keyed messages that were sent before this time
}

func (s *expiringStore) Commit(ctx context.Context, b driver.Batch) error {
	for _, w := range b.Writes {
		for i, r := range w.Results {
			if w.Entity == "ann" && r.TTL > time.Hour {
				w.Results[i].TTL = time.Second
			}
		}
	}
	return s.Store.Commit(ctx, b)
}

func (s *expiringStore) Receive(ctx context.Context, r driver.TypeID, ids []string, now int64) ([]driver.MessagePage, error) {
	pages, err := s.Store.Receive(ctx, r, ids, now)
	for _, page := range pages {
		for i, m := range page.Messages {
			if m.Key != "" && m.Sent < s.agedUntil.Load() {
				page.Messages[i].Sent -= (72 * time.Hour).Microseconds()
			}
		}
	}
	return pages, err
}

// RunOutage lets a repeated payment, and the dead letter of another, wait until their keys have expired. An erasure
// of another entity is retried with one key across the same outage. A new payment waits just as long. Each payment
// must be applied once.
func RunOutage(t *testing.T, database store.Store) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	is := func(err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Fatalf("got error %v, want %v", err, want)
		}
	}
	db, wallets := &expiringStore{Store: database}, entity.Stored[int]("wallet")
	pay, upload, mended := declareOutage(wallets, db)
	name := "c" + rand.Text()
	node, err := troupe.Start(ctx, troupe.Config{Name: name, NewCluster: name, Store: db, Log: slog.New(slog.DiscardHandler)})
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
	retryAll := func() {
		letters, err := deliver.DeadLetters(ctx, node, 0, 10)
		is(err, nil)
		for _, l := range letters {
			is(deliver.Retry(ctx, node, l.ID), nil)
		}
	}

	keyed, failed := entity.WithKey(ctx, "k\xff"), entity.WithKey(ctx, "failed")
	is(pay.SendDurable(failed, client, "ann", 10), nil)
	readTotal("ann")
	mended.Store(true)
	_, err = pay(failed, client, "ann", 10)
	is(err, nil)
	_, err = pay(keyed, client, "ann", 100)
	is(err, nil)
	is(upload.SendDurable(ctx, client, "ann", make([]byte, driver.ReceiveBytes)), nil)
	is(pay.SendDurable(keyed, client, "ann", 100), nil)
	is(pay.SendDurable(entity.WithKey(ctx, "new"), client, "ann", 1000), nil)
	is(upload.SendDurable(ctx, client, "bob", nil), nil)
	is(client.Erase(keyed, "bob"), deliver.ErrPending)
	time.Sleep(3 * time.Second)
	_, err = db.ExpireResults(ctx, driver.MaxPage)
	is(err, nil)
	outageEnd := time.Now().UnixMicro()
	retryAll()
	db.agedUntil.Store(outageEnd)
	readTotal("ann")
	retryAll()
	readTotal("ann")
	readTotal("bob")
	is(client.Erase(keyed, "bob"), nil)
	readTotal("bob")
	want := []int{0, 1111, 1111, 1, 0}
	if !slices.Equal(totals, want) {
		t.Errorf("ann's total at first and after each retry, and bob's before and after the second erasure: got %v, want %v", totals, want)
	}
}

// declareOutage declares a payment that fails until it is mended, and an upload that fails until the outage ends.
func declareOutage(wallets *entity.Type[int], db *expiringStore) (pay entity.Op[int, int, int], upload entity.Op[int, []byte, int], mended *atomic.Bool) {
	mended = new(atomic.Bool)
	pay = entity.Method(wallets, "pay", func(paid *int, _ entity.Ctx, amount int) (int, error) {
		if amount > 0 && !mended.Load() {
			return 0, entity.Error("bug")
		}
		*paid += amount
		return *paid, nil
	})
	upload = entity.Method(wallets, "upload", func(paid *int, _ entity.Ctx, _ []byte) (int, error) {
		if db.agedUntil.Load() == 0 {
			return 0, entity.ErrTemporary
		}
		*paid++
		return *paid, nil
	})
	return pay, upload, mended
}
