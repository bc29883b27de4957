package callonly_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

// meters is an entity type on a cluster of its own, and a call-only node that uses it.
type meters struct {
	*site
	handled sync.Map      // by entity ID
	delay   time.Duration // of the method
	record  entity.Op[int, int, int]
	to      *entity.Client[int]
}

func newMeters(t *testing.T, nodes int, typ *entity.Type[int], sharding entity.Sharding, db store.Store) *meters {
	m := &meters{site: &site{t: t, db: db}}
	m.record = entity.Method(typ, "record", func(sum *int, c entity.Ctx, n int) (int, error) {
		time.Sleep(m.delay)
		*sum += n
		m.handled.Store(c.ID(), true)
		return 0, nil
	})
	join := func(n *troupe.Node) (context.Context, error) { return entity.Join(t.Context(), n, sharding, typ) }
	m.Cluster = troupetest.New(t, nodes, join, func(_ int, c *troupe.Config) { c.Store, c.Log = m.db, slog.New(slog.DiscardHandler) })
	caller := ok(troupe.Start(t.Context(), m.config()))
	t.Cleanup(caller.Kill)
	m.to = typ.From(ok(join(caller)))
	return m
}

// sendAndCall checks that neither a send nor a call takes a member's failure for an answer of the entity.
func (m *meters) sendAndCall(work *sync.WaitGroup, id string, failures chan<- error) {
	work.Go(func() {
		err := m.record.Send(m.t.Context(), m.to, id, 1)
		if _, isHandled := m.handled.Load(id); err == nil && !isHandled {
			m.t.Errorf("the send to %s has returned nil, although it was not handled", id)
		}
		failures <- err
	})
	work.Go(func() {
		_, err := m.record(m.t.Context(), m.to, "called-"+id, 1)
		if entity.OutcomeOf(err) == entity.Rejected {
			m.t.Errorf("a call counts as rejected by its method: %v", err)
		}
	})
}

// The last member leaves while it still has requests of a call-only node, and nobody can take them over.
func TestASendThatTheLastMemberGivesUpIsRepeated(t *testing.T) {
	for range 10 { // the phase of the leave is random
		synctest.Test(t, func(t *testing.T) {
			m := newMeters(t, 1, entity.InMemory[int]("meter"), entity.Sharding{Shards: 8}, store.NewMemory())
			ok(m.record(t.Context(), m.to, "first", 1))
			time.Sleep(10 * time.Millisecond) // the caller then learns late of the leave
			var work sync.WaitGroup
			results := make(chan error, 100)
			work.Go(func() { ok(0, m.Restart(0)) })
			for i := range cap(results) {
				m.sendAndCall(&work, fmt.Sprint(i), results)
				time.Sleep(10 * time.Millisecond)
			}
			work.Wait()
			for range cap(results) {
				equal(t, "the error of a send", <-results, nil)
			}
		})
	}
}

// withSilentOwner makes requests that the forwarding member passes on, and then gives up, because it hears nothing from
// their owner for DeliverWithin. It returns the errors of the sends.
func withSilentOwner(t *testing.T, typ *entity.Type[int]) (failures []error) {
	m := newMeters(t, 2, typ, entity.Sharding{Shards: 8, DeliverWithin: 2 * time.Second}, store.NewMemory())
	m.delay = 6 * time.Second
	time.AfterFunc(time.Second, func() { m.Partition(0) })
	time.AfterFunc(5*time.Second, m.Heal)
	var work sync.WaitGroup
	results := make(chan error, 32)
	for i := range cap(results) {
		m.sendAndCall(&work, fmt.Sprint(i), results)
	}
	work.Wait()
	time.Sleep(2 * m.delay) // the methods must return before the test does
	for range cap(results) {
		if err := <-results; err != nil {
			failures = append(failures, err)
		}
	}
	return failures
}

func TestASendThatNoOwnerConfirmsFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failures := withSilentOwner(t, entity.InMemory[int]("meter"))
		if len(failures) == 0 {
			t.Error("no send has reported that its message was given up")
		}
		for _, err := range failures {
			if !errors.Is(err, shard.ErrUnconfirmed) || entity.OutcomeOf(err) != entity.Unknown {
				t.Errorf("got %v; want an unconfirmed send whose outcome is unknown", err)
			}
		}
	})
}

func TestAKeyedSendThatNoOwnerConfirmsIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		equal(t, "the errors of the sends", errors.Join(withSilentOwner(t, entity.Stored[int]("meter"))...), nil)
	})
}

// A refusingStore finds every write too large.
type refusingStore struct{ *store.Memory }

func (refusingStore) Commit(_ context.Context, b store.Batch) error {
	refusals := store.Refusals{}
	for i := range b.Writes {
		refusals[i] = fmt.Errorf("%w: the write is too large", store.ErrBadArgument)
	}
	return refusals
}

// The entity has decided this call, so the call must not look like one that was given up and should be repeated.
func TestACallWhoseCommitIsRefusedIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMeters(t, 1, entity.Stored[int]("meter"), entity.Sharding{Shards: 8}, refusingStore{store.NewMemory()})
		_, err := m.record(t.Context(), m.to, "large", 1)
		if !errors.Is(err, store.ErrBadArgument) || entity.OutcomeOf(err) != entity.Rejected {
			t.Errorf("got %v (%v); want the store's refusal as a rejection", err, entity.OutcomeOf(err))
		}
	})
}
