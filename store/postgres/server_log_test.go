//go:build full || acceptance

package postgres

import (
	"context"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const secret = "s3cret"

// secretCalls returns calls of each form, whose IDs, keys and data contain the secret.
func secretCalls(ctx context.Context, s *Store) map[string]func() error {
	data, number := []byte(secret), int64(0)
	commit := func(writes ...driver.Write) error {
		number++
		return s.Commit(ctx, driver.Batch{Writer: "w", Number: number, Writes: writes, Timeout: time.Second})
	}
	heads := map[string]int64{}
	write := func(entity string) driver.Write {
		entity = secret + entity
		w := driver.Write{Ownership: owner, Entity: entity, After: heads[entity]}
		w.Events = []driver.Record{{Seq: w.After + 1, Name: "e", Data: data}}
		w.Results = []driver.Result{{Key: "key:" + secret, Data: data, TTL: time.Hour}} // a repeat violates the primary key
		heads[entity]++
		return w
	}
	message := driver.Message{Type: wallets.Type, Entity: secret, Key: secret, Data: data, Error: secret}
	revision := store.Revision(0)
	return map[string]func() error{
		"one write":  func() error { return commit(write("a")) },
		"two writes": func() error { return commit(write("b"), write("c")) },
		"a unique key": func() error {
			w := write("d")
			w.Entries = []driver.IndexEntries{{Index: "email", Unique: true, Keys: []string{secret}}}
			return commit(w)
		},
		"put": func() (err error) {
			revision, err = s.Put(ctx, owner, secret, revision, data)
			return err
		},
		"enqueue": func() error {
			number++
			limit := driver.Backlog{Messages: 100, Bytes: 1000}
			return s.Enqueue(ctx, driver.MessageBatch{TypeID: wallets, Writer: "m", Number: number, Limit: limit, Messages: []driver.Message{message}})
		},
		"failure": func() error { return s.RecordFailure(ctx, wallets.Cluster, message, true, 0) },
		"receive": func() error { return errOf(s.Receive(ctx, wallets, []string{secret}, 0)) },
		"load":    func() error { return errOf(s.Load(ctx, wallets, []driver.Query{{Entity: secret + "a", Limit: 1}})) },
		"replay": func() error {
			return errOf(s.Load(ctx, wallets, []driver.Query{{Entity: secret + "a", After: 1, Limit: 1000}}))
		},
		"key owners": func() error {
			return errOf(s.KeyOwners(ctx, wallets, []driver.UniqueKey{{Index: "email", Key: secret}}))
		},
		"reminder": func() error { return errOf(s.DeleteReminder(ctx, wallets, secret, secret)) },
		"relay": func() error {
			_, _, err := s.relay.exchange(ctx, "a", relayCursor{}, map[string][]byte{"b": data})
			return err
		},
	}
}

// PostgreSQL logs the text of each failed statement by default, and the row that violates a constraint.
func TestTheServersLogGetsNoValue(t *testing.T) {
	server := pgtest.New(t)
	for name, url := range map[string]string{"direct": server.URL(), "pooled": server.PgBouncer(t, "transaction")} {
		t.Run(name, func(t *testing.T) {
			admin := session(t, Config{URL: server.URL(), Schema: name})
			execute(t, admin, `ALTER ROLE postgres SET log_statement = 'all'`)
			s := opened(t, Config{URL: url, Schema: name, Timeout: time.Second})
			must(t, s.Claim(t.Context(), owner))
			calls := secretCalls(t.Context(), s)
			for range 3 {
				for _, call := range calls {
					must(t, call())
				}
			}
			execute(t, admin, `ALTER TABLE journal_events ADD CONSTRAINT refuses CHECK (false) NOT VALID`)
			for _, name := range []string{"one write", "two writes", "a unique key"} {
				if err := calls[name](); !errors.Is(err, store.ErrUnknown) || !strings.Contains(err.Error(), "refuses") {
					t.Errorf("%s: %v; want ErrUnknown that names the constraint", name, err)
				}
			}
			log, err := os.ReadFile(filepath.Join(admin.Config().Host, "log"))
			must(t, err)
			if !strings.Contains(string(log), `violates check constraint "refuses"`) {
				t.Fatal("the server has not logged the failure")
			}
			for line := range strings.Lines(string(log)) {
				if strings.Contains(line, secret) || strings.Contains(line, hex.EncodeToString([]byte(secret))) {
					t.Fatalf("the server has logged a value: %.400s", line)
				}
			}
		})
	}
}
