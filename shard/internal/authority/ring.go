package authority

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/cluster/node/bootstrap"
	"github.com/troupe-go/troupe/internal/cluster/node/shutdown"
	storelease "github.com/troupe-go/troupe/internal/storage/lease"
	"github.com/troupe-go/troupe/internal/storage/ringleases"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/ring"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// ringAuthority connects the ring core to the store without blocking either.
type ringAuthority struct {
	core     *ring.Core
	group    *RingGroup
	holders  *ringleases.Holders
	leased   *atomic.Bool
	kept     *shutdown.Leases
	nodeDone <-chan struct{}
	locks    ringLocks
	lease    *leaseRenewer
	caller   *storeCaller
	valid    *validity
	log      func(ring.Event)
	view     *troupe.View       // nil before the first
	failures int                // of consecutive requests
	limit    storelease.Timeout // of a read
	askedAt  time.Time          // of the request in flight
}

// NewRing returns a ring authority, and the option that pauses entities while its lease is invalid.
// End stops its goroutines.
func NewRing(core *ring.Core, lease time.Duration, group *RingGroup, cfg Config) (Authority, actor.Option, error) {
	locks, log := ringLocks{cfg.Store, cfg.Ring, cfg.Self.String()}, logger{cfg.Log, cfg.Warnings}.logRing
	a := &ringAuthority{core: core, group: group, holders: cfg.Holders, leased: cfg.Leased, kept: cfg.Kept, nodeDone: cfg.NodeDone, locks: locks, caller: newStoreCaller(lease / tries), valid: newValidity(), log: log}
	a.limit = storelease.NewTimeout(lease/tries, lease/2)
	var err error
	if a.lease, err = newLeaseRenewer(locks, lease, group.Origin, func(in ring.Input) { a.caller.complete(a.completion(in)) }); err != nil {
		return nil, nil, fmt.Errorf("ring lease: %w", err)
	}
	group.add()
	return a, a.valid.hold(), nil
}

func (a *ringAuthority) step(now time.Time, in ring.Input) Output {
	if table, ok := in.(ring.Table); ok {
		a.holders.Record(now, a.locks.ring.Type, runnersOf(table.Leases))
	}
	switch in.(type) {
	case ring.Failed:
		a.failures++
		a.limit.Failed(now.Sub(a.askedAt))
	case ring.Table, ring.LocksAcquired, ring.LocksReleased:
		a.failures = 0
		a.limit.Answered(now.Sub(a.askedAt))
	default:
	}
	out := a.core.Step(now, in)
	a.valid.extend(out.OwnedUntil)
	if _, held := a.core.LeaseToken(); held {
		a.leased.Store(true)
	}
	a.lease.setDesired(out.Lease)
	if out.Request != nil {
		view := a.view
		a.askedAt = now
		a.caller.doWithin(a.timeout(out.Request), func(ctx context.Context) Completion { return a.completion(a.locks.ask(ctx, out.Request, view)) })
	}
	for _, e := range out.Events {
		a.log(e)
	}
	return Output{out.Send, out.Wake, a.core.Alone()}
}

// timeout grows up to the lease for a change of locks that keeps failing. On a busy store, a large one would
// otherwise never finish, and its repetitions would keep the store busy.
func (a *ringAuthority) timeout(r ring.Request) time.Duration {
	if _, reads := r.(ring.ReadTable); reads {
		return a.limit.Limit()
	}
	return max(a.limit.Limit(), a.caller.limit*time.Duration(min(1+2*a.failures, tries)))
}

func (a *ringAuthority) completion(in ring.Input) Completion {
	return func(now time.Time) Output { return a.step(now, in) }
}

func (a *ringAuthority) View(now time.Time, v *troupe.View) Output {
	a.view = v
	return a.step(now, ring.ViewChanged{View: v})
}

func (a *ringAuthority) Receive(now time.Time, from troupe.ID, m protocol.Message) Output {
	return a.step(now, ring.Received{From: from, Msg: m})
}

func (a *ringAuthority) Absent(now time.Time, node troupe.ID) Output {
	return a.step(now, ring.NoPort{From: node})
}

func (a *ringAuthority) Leave(now time.Time) Output { return a.step(now, ring.Leave{}) }

func (a *ringAuthority) Tick(now time.Time) Output { return a.step(now, ring.Tick{}) }

func (a *ringAuthority) Completions() <-chan Completion { return a.caller.completions }

func (a *ringAuthority) Why(shard string) []troupe.Wait { return a.core.Why(shard) }

func (a *ringAuthority) Waits() []protocol.Waiting { return a.core.Waits() }

func (*ringAuthority) Awaited() []troupe.ID { return nil }

func (*ringAuthority) MarginEnd(troupe.ID) time.Time { return time.Time{} }

// Deciders returns the shard's lock holder and its assigned node.
func (a *ringAuthority) Deciders(shard string) (ids []troupe.ID) {
	if home, ok := a.core.Home(shard); ok {
		ids = append(ids, home.Node)
	}
	if id, ok := a.core.Assigned(shard); ok && !slices.Contains(ids, id) {
		ids = append(ids, id)
	}
	return ids
}

// Relocate releases a local shard. A ring does not support pins.
func (a *ringAuthority) Relocate(now time.Time, want Relocation) (Output, error) {
	if !want.Release {
		return a.Tick(now), fmt.Errorf("%w: give nodes other weights, or release the shard", ErrComputed)
	}
	if home, ok := a.core.Home(want.Shard); !ok || home.Node.String() != a.locks.runner {
		return a.Tick(now), fmt.Errorf("%w: shard %s is not here", ErrUnsettled, want.Shard)
	}
	if waits := a.core.Why(want.Shard); len(waits) > 0 {
		return a.Tick(now), fmt.Errorf("%w: shard %s: %s", ErrUnsettled, want.Shard, waits[0])
	}
	return a.step(now, ring.ReleaseShard{Shard: want.Shard}), nil
}

// End gives up the lease, or leaves it to run out if something may still run here
// that its locks are for.
func (a *ringAuthority) End(busy bool) {
	a.valid.end()
	a.caller.close()
	a.group.remove(func() { a.lease.close(busy, a.kept, a.nodeDone) })
}

// ringLocks are the locks of one ring, as this node sees them.
type ringLocks struct {
	store  store.Store
	ring   driver.TypeID
	runner string // this node
}

// ask applies a request and returns the answer.
func (l ringLocks) ask(ctx context.Context, r ring.Request, view *troupe.View) ring.Input {
	in, err := l.carryOut(ctx, r, view)
	if err != nil {
		return ring.Failed{Cause: err.Error()}
	}
	return in
}

func (l ringLocks) carryOut(ctx context.Context, r ring.Request, view *troupe.View) (ring.Input, error) {
	switch r := r.(type) {
	case ring.ReadTable:
		seats, locks, err := l.store.Table(ctx, l.ring)
		if err == nil && l.releaseCrashed(ctx, seats, view) {
			seats, locks, err = l.store.Table(ctx, l.ring)
		}
		return ring.Table{Leases: seatsOf(seats), Locks: locksOf(locks)}, err
	case ring.AcquireLocks:
		if r.MinTerm != 0 {
			if _, err := l.store.RaiseTerm(ctx, l.ring, r.MinTerm); err != nil {
				return nil, err
			}
		}
		locks, err := l.store.LockShards(ctx, l.ring, l.runner, store.Token(r.Token), r.Shards)
		return ring.LocksAcquired{Locks: locksOf(locks)}, err
	case ring.ReleaseLocks:
		return ring.LocksReleased{}, l.store.UnlockShards(ctx, l.ring, l.runner, store.Token(r.Token), locksFor(r.Locks))
	default:
		return nil, fmt.Errorf("ask the store for %T: there is no such request", r)
	}
}

// releaseCrashed releases the ring leases of nodes whose crash a restart of the cluster has proved,
// and reports whether there were any. After an error a lease expires as usual.
func (l ringLocks) releaseCrashed(ctx context.Context, seats []driver.LiveRingLease, view *troupe.View) (released bool) {
	for _, s := range seats {
		note, err := ring.ParseMetadata(s.Metadata)
		if err != nil || view == nil {
			continue
		}
		if _, isMember := view.Member(note.Node); isMember {
			continue
		}
		if crashed, _ := bootstrap.Crashed(ctx, l.store, l.ring.Cluster, s.Runner); crashed {
			released = l.store.ReleaseRingLease(ctx, l.ring, s.Runner, s.Token) == nil || released
		}
	}
	return released
}

func seatsOf(seats []driver.LiveRingLease) []ring.Lease {
	out := make([]ring.Lease, len(seats))
	for i, s := range seats {
		out[i] = ring.Lease{Runner: s.Runner, Token: uint64(s.Token), Metadata: s.Metadata}
	}
	return out
}

func runnersOf(seats []ring.Lease) []string {
	out := make([]string, len(seats))
	for i, s := range seats {
		out[i] = s.Runner
	}
	return out
}

func locksOf(locks []driver.Lock) []ring.Lock {
	out := make([]ring.Lock, len(locks))
	for i, l := range locks {
		out[i] = ring.Lock{Shard: l.Shard, Runner: l.Runner, Token: uint64(l.Token), Epoch: protocol.Epoch(l.Epoch)}
	}
	return out
}

func locksFor(locks []ring.Lock) []driver.Lock {
	out := make([]driver.Lock, len(locks))
	for i, l := range locks {
		out[i] = driver.Lock{Shard: l.Shard, Runner: l.Runner, Token: store.Token(l.Token), Epoch: driver.Epoch(l.Epoch)}
	}
	return out
}
