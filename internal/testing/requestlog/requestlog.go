// Package requestlog has a store for tests that records the requests that entities cause.
package requestlog

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A Store is a store.Memory that records requests, and takes a millisecond for each.
type Store struct {
	*store.Memory
	// Plain makes it a store that offers nothing to save a request. Set it before a node starts.
	Plain bool

	scans    atomic.Int64
	mu       sync.Mutex
	requests []string
}

// New returns an empty Store.
func New() *Store { return &Store{Memory: store.NewMemory()} }

// Requests returns the requests since its last call, such as "load order, commit order".
func (s *Store) Requests() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := strings.Join(s.requests, ", ")
	s.requests = nil
	return all
}

func (s *Store) record(request string, r driver.TypeID) {
	s.mu.Lock()
	s.requests = append(s.requests, request+" "+r.Type)
	s.mu.Unlock()
	time.Sleep(time.Millisecond)
}

// Commit implements driver.Journal.
func (s *Store) Commit(ctx context.Context, b driver.Batch) error {
	s.record("commit", b.TypeID())
	if s.Plain {
		b.Writes = slices.Clone(b.Writes)
		for i := range b.Writes {
			w := &b.Writes[i]
			w.NewAt, w.Mail.Recalls, w.Mail.Outbox = 0, nil, slices.Clone(w.Mail.Outbox)
			for j := range w.Mail.Outbox {
				w.Mail.Outbox[j].Receipt = nil
			}
		}
	}
	return s.Memory.Commit(ctx, b)
}

// CommitAll implements driver.Journal.
func (s *Store) CommitAll(ctx context.Context, b driver.Batch) error {
	s.record("transaction", b.TypeID())
	return s.Memory.CommitAll(ctx, b)
}

// Capabilities implements driver.Journal.
func (s *Store) Capabilities() driver.Capabilities {
	if s.Plain {
		return driver.Capabilities{KeepsKeys: true}
	}
	return s.Memory.Capabilities()
}

// Load implements driver.Journal.
func (s *Store) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	s.record("load", r)
	found, err := s.Memory.Load(ctx, r, queries)
	for i := 0; s.Plain && i < len(found); i++ {
		found[i].Result = nil
	}
	return found, err
}

// Results implements driver.Journal.
func (s *Store) Results(ctx context.Context, r driver.TypeID, commands []driver.ResultQuery) ([]driver.Result, error) {
	s.record("results", r)
	return s.Memory.Results(ctx, r, commands)
}

// Receive implements driver.Inbox.
func (s *Store) Receive(ctx context.Context, r driver.TypeID, entities []string, now int64) ([]driver.MessagePage, error) {
	s.record("receive", r)
	return s.Memory.Receive(ctx, r, entities, now)
}

// Pending implements driver.Inbox.
func (s *Store) Pending(ctx context.Context, cluster string, after driver.Position, until int64, limit int) ([]driver.Message, error) {
	if after == (driver.Position{}) {
		s.scans.Add(1)
	}
	return s.Memory.Pending(ctx, cluster, after, until, limit)
}

// Scans returns how often nodes have looked for due messages. That may cause further requests.
func (s *Store) Scans() int64 { return s.scans.Load() }

// Reminders implements driver.Inbox.
func (s *Store) Reminders(ctx context.Context, r driver.TypeID, entity, from string, limit int) ([]driver.Message, error) {
	s.record("reminders", r)
	return s.Memory.Reminders(ctx, r, entity, from, limit)
}
