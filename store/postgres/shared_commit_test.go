//go:build full || acceptance

package postgres

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store"
)

func TestSmallCommitsShareATransactionButNotAFailure(t *testing.T) {
	const types = 12
	c, ctx := fresh(t), t.Context()
	s, admin := opened(t, c), session(t, c)
	tenure := func(i int) store.Tenure {
		one := owner
		one.Shard.Type = strconv.Itoa(i)
		return one
	}
	// commitAll has each type commit an event, while the store's transactions seem to be busy.
	commitAll := func(seq int64, change func(i int, w *store.Write)) (errs [types]error) {
		s.commits.mu.Lock()
		s.commits.flights += sharedFlights
		s.commits.within, s.commits.timeout = time.Hour, time.Minute
		s.commits.mu.Unlock()
		var all sync.WaitGroup
		for i := range types {
			w := store.Write{Tenure: tenure(i), Entity: "a", After: seq - 1, Events: []store.Record{{Seq: seq, Name: "e"}}}
			change(i, &w)
			b := store.Batch{Writer: strconv.Itoa(i), Number: seq, Writes: []store.Write{w}, Timeout: 5 * shareTimeout}
			all.Go(func() { errs[i] = s.Commit(ctx, b) })
		}
		eventually(t, "the commits to gather", func() bool {
			s.commits.mu.Lock()
			defer s.commits.mu.Unlock()
			return s.commits.next != nil && len(s.commits.next.inputs) == types
		})
		for range sharedFlights {
			s.commits.land()
		}
		all.Wait()
		return errs
	}
	for i := range types {
		must(t, s.Claim(ctx, tenure(i)))
		w := store.Write{Tenure: tenure(i), Entity: "a", Events: []store.Record{{Seq: 1, Name: "e"}}}
		must(t, s.Commit(ctx, store.Batch{Writer: strconv.Itoa(i), Number: 1, Writes: []store.Write{w}}))
	}
	stored := func(seq int) string {
		return scalar[string](t, admin, fmt.Sprintf(`SELECT count(*) || ' in ' || count(DISTINCT xmin::text) FROM journal_events WHERE seq = %d`, seq))
	}

	errs := commitAll(2, func(i int, w *store.Write) {
		if i == types-1 {
			w.Mail.Acks = []store.Ack{{Position: store.Position{ID: 99}}}
		}
	})
	must(t, errors.Join(errs[:types-1]...))
	if got := stored(2); !errors.Is(errs[types-1], store.ErrNoMessage) || got != "11 in 1" {
		t.Errorf("beside a refusal (%v), the events are %s transactions; want ErrNoMessage and 11 in 1", errs[types-1], got)
	}

	execute(t, admin, `BEGIN; SELECT FROM journal_batches WHERE writer = '0' FOR UPDATE`)
	errs = commitAll(3, func(i int, w *store.Write) {
		if i == types-1 {
			w.After = 1
		}
	})
	execute(t, admin, `ROLLBACK`)
	must(t, errors.Join(errs[1:]...))
	if got := stored(3); !errors.Is(errs[0], store.ErrUnknown) || got != "11 in 11" {
		t.Errorf("beside a locked writer (%v), the events are %s transactions; want ErrUnknown and 11 in 11", errs[0], got)
	}
}

func TestLastBatchesShareAQuery(t *testing.T) {
	c, ctx := fresh(t), t.Context()
	s := opened(t, c)
	execute(t, session(t, c), `INSERT INTO journal_batches SELECT i, i, now() FROM generate_series(1, 50) i`)
	s.batches.Gather = 500 * time.Millisecond
	before := s.data.conns.Stat().AcquireCount()
	var all sync.WaitGroup
	for i := range int64(51) {
		all.Go(func() {
			if last, err := s.LastBatch(ctx, fmt.Sprint(i)); last != i || err != nil {
				t.Errorf("LastBatch(%d) = %d, %v", i, last, err)
			}
		})
	}
	all.Wait()
	if queries := s.data.conns.Stat().AcquireCount() - before; queries > 2 {
		t.Errorf("51 calls made %d queries; want 1 or 2", queries)
	}
}
