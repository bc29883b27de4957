package authority

import (
	"bytes"
	"context"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/node/shutdown"
	"github.com/troupe-go/troupe/internal/storage/renewer"
	"github.com/troupe-go/troupe/shard/internal/ring"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A leaseRenewer acquires, renews and releases this node's ring lease on its own goroutine.
type leaseRenewer struct {
	handle *renewer.RingLeaseRenewer
	locks  *marginLocks
	lease  time.Duration
	report func(ring.Input)

	note    []byte // that the store was told last; the loop's
	desired atomic.Bool
	spent   atomic.Uint64 // leases up to this one are over for the core
	changed chan struct{} // a token: sit or spent has changed
	lost    chan string   // why; holds one
	renewed chan struct{} // a token: the lease lasts longer

	ctx    context.Context
	cancel context.CancelFunc
	ended  chan struct{}
}

// tries is how many requests to the store, one after the other, fit in a lease:
// that is the time between two renewals, and the limit of each request while the store is fast.
const tries = 5

func newLeaseRenewer(locks ringLocks, lease time.Duration, origin time.Time, tell func(ring.Input)) (*leaseRenewer, error) {
	s := &leaseRenewer{lease: lease, report: tell, changed: make(chan struct{}, 1), lost: make(chan string, 1), renewed: make(chan struct{}, 1), ended: make(chan struct{})}
	s.locks = &marginLocks{Locks: locks.store, margin: lease / 8}
	var err error
	s.handle, err = renewer.NewRingLeaseRenewer(s.locks, renewer.RingLeaseConfig{
		TypeID: locks.ring, Runner: locks.runner, TTL: lease, Renew: lease / tries, Try: lease / tries, Margin: s.locks.margin, Origin: origin,
		Lost: func(err error) {
			wake.Offer(s.lost, err.Error())
		},
		Renewed: func() { wake.Signal(s.renewed) },
	})
	if err != nil {
		return nil, err
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	go s.run()
	return s, nil
}

// setDesired records the lease state that the core wants. The loop calls it after each step.
func (s *leaseRenewer) setDesired(w ring.DesiredLease) {
	if !bytes.Equal(w.Metadata, s.note) {
		s.note = w.Metadata
		_ = s.handle.SetMetadata(w.Metadata) // too long only if Join has let pass what it must refuse
	}
	spent := s.spent.Swap(w.Spent) != w.Spent
	if s.desired.Swap(w.Wanted) != w.Wanted || spent {
		wake.Signal(s.changed)
	}
}

func (s *leaseRenewer) run() {
	defer close(s.ended)
	for s.wanted() {
		token, err := s.acquire()
		if err != nil {
			s.report(ring.LeaseLost{Cause: err.Error()})
			continue
		}
		s.watch(uint64(token))
	}
}

// wanted waits until the core wants a lease; false when it never will.
func (s *leaseRenewer) wanted() bool {
	for !s.desired.Load() {
		if woken := wake.Await(s.ctx, s.changed); !woken {
			return false
		}
	}
	return s.ctx.Err() == nil
}

// acquire tries for the time of a lease, then lets the core know how it goes.
func (s *leaseRenewer) acquire() (store.Token, error) {
	wake.Clear(s.lost) // of the lease before
	ctx, cancel := context.WithTimeout(s.ctx, s.lease)
	defer cancel()
	token, err := s.handle.Acquire(ctx)
	if driver.Refused(err) { // at once, and it would be again
		<-ctx.Done()
	}
	return token, err
}

// watch watches over the lease until it is lost or not wanted any more.
func (s *leaseRenewer) watch(token uint64) {
	if s.spent.Load() >= token { // a restored store grants old tokens again
		s.release()
		return
	}
	until := s.handle.Until()
	s.trust(token, until)
	for {
		select {
		case cause := <-s.lost:
			s.report(ring.LeaseLost{Cause: cause})
			return
		case <-s.renewed:
			if later := s.handle.Until(); later.After(until) {
				until = later
				s.trust(token, until)
			}
		case <-s.changed:
			if !s.desired.Load() || s.spent.Load() >= token {
				s.release()
				return
			}
		case <-s.ctx.Done():
			return
		}
	}
}

// trust lets entities run under a lease until a time.
func (s *leaseRenewer) trust(token uint64, until time.Time) {
	s.locks.trusted.Store(&until)
	s.report(ring.LeaseGranted{Token: token, Until: until})
}

func (s *leaseRenewer) release() {
	ctx, cancel := context.WithTimeout(s.ctx, s.lease)
	defer cancel()
	_ = s.handle.Release(ctx) // else it runs out
	s.report(ring.LeaseLost{Cause: "given up"})
}

// close releases the lease, and acquires no other. If the node is busy, its entities may still run.
// The lease is then renewed for as long as the node waits for them, and expires afterwards. No
// renewal outlasts the node.
func (s *leaseRenewer) close(busy bool, kept *shutdown.Leases, nodeDone <-chan struct{}) {
	s.cancel()
	<-s.ended
	if busy {
		abandon := make(chan struct{})
		abandoned := wake.Go(func() {
			select {
			case <-abandon:
			case <-nodeDone:
			}
			s.handle.Abandon()
		})
		kept.Keep(func() {
			close(abandon)
			<-abandoned
		})
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), releaseWithin)
	defer cancel()
	_ = s.handle.Close(ctx) // else it runs out
}

// releaseWithin bounds the release of the lease at shutdown.
const releaseWithin = 250 * time.Millisecond
