package storetest

import (
	"context"
	"fmt"
	"sync"

	"github.com/troupe-go/troupe/internal/storage/faulty"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A Fault is what happens to the calls of a [Faulty] store.
type Fault uint8

// The faults. Under all but None and Stale the caller gets a [store.ErrUnknown].
const (
	None        Fault = iota
	LoseRequest       // not carried out
	LoseAnswer        // carried out
	Hang              // not carried out; no answer until the context ends
	Delay             // no answer until the context ends; carried out by Deliver
	Stale             // reads answer what they answered last, as a copy does that is behind
)

// Faulty is a [store.Store] that injects faults into calls to another. Of the optional interfaces, it
// passes on [driver.Isolator], [driver.Arbiter] and [driver.InboxChecker].
// [Stale] affects only Holder, Live, Get, List and Table.
type Faulty struct {
	forwarder

	mu      sync.Mutex
	fault   Fault
	delayed []faulty.Request
	answers map[any]any // the last of each read, for Stale
}

type forwarder = faulty.Store

// tables are the two answers of [driver.Locks.Table].
type tables struct {
	seats []driver.LiveRingLease
	locks []driver.Lock
}

var _ store.Store = (*Faulty)(nil)

// NewFaulty wraps a store, initially without a fault.
func NewFaulty(s store.Store) *Faulty {
	f := &Faulty{answers: map[any]any{}}
	f.forwarder = faulty.Wrap(s, injector{f})
	return f
}

// Set applies a fault to all following calls.
func (f *Faulty) Set(fault Fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fault = fault
}

// Deliver carries out the calls that were delayed until now, in order, and
// drops their answers. It tells how many there were.
func (f *Faulty) Deliver(ctx context.Context) int {
	f.mu.Lock()
	calls := f.delayed
	f.delayed = nil
	f.mu.Unlock()
	for _, call := range calls {
		_ = call(ctx, false)
	}
	return len(calls)
}

// now is the fault in force.
func (f *Faulty) now() Fault {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.fault
}

// An injector makes calls under the fault in force.
type injector struct{ *Faulty }

func (f injector) Inject(ctx context.Context, _ faulty.Access, call faulty.Request) error {
	switch f.now() {
	case LoseRequest:
		return fmt.Errorf("%w: the request was lost", store.ErrUnknown)
	case LoseAnswer:
		_ = call(ctx, false) // the answer is lost, whatever it was
		return fmt.Errorf("%w: the answer was lost", store.ErrUnknown)
	case Delay:
		f.mu.Lock()
		f.delayed = append(f.delayed, call)
		f.mu.Unlock()
		fallthrough
	case Hang:
		<-ctx.Done()
		return fmt.Errorf("%w: no answer: %w", store.ErrUnknown, ctx.Err())
	case None, Stale:
	}
	return call(ctx, true)
}

// A readKey identifies a read by the type of its result, and by its arguments.
type readKey[T any] string

// read makes a call that changes nothing and remembers its answer for the time
// when reads are stale.
func read[T any](f *Faulty, key string, call func() (T, error)) (T, error) {
	if f.now() == Stale {
		f.mu.Lock()
		defer f.mu.Unlock()
		last, _ := f.answers[readKey[T](key)].(T)
		return last, nil
	}
	got, err := call()
	if err == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.answers[readKey[T](key)] = got
	}
	return got, err
}

// Holder implements [store.Leases].
func (f *Faulty) Holder(ctx context.Context, name string) (store.LeaseState, error) {
	return read(f, name, func() (store.LeaseState, error) { return f.forwarder.Holder(ctx, name) })
}

// Live implements [driver.Runners].
func (f *Faulty) Live(ctx context.Context, cluster string) ([]driver.LiveRunner, error) {
	return read(f, cluster, func() ([]driver.LiveRunner, error) { return f.forwarder.Live(ctx, cluster) })
}

// Get implements [driver.State].
func (f *Faulty) Get(ctx context.Context, s driver.Shard, key string) (driver.Entry, error) {
	return read(f, fmt.Sprintf("%q %q", s, key), func() (driver.Entry, error) { return f.forwarder.Get(ctx, s, key) })
}

// List implements [driver.State].
func (f *Faulty) List(ctx context.Context, s driver.Shard, after string, limit int) ([]driver.Entry, error) {
	return read(f, fmt.Sprintf("%q %q", s, after), func() ([]driver.Entry, error) { return f.forwarder.List(ctx, s, after, limit) })
}

// Table implements [driver.Locks].
func (f *Faulty) Table(ctx context.Context, r driver.TypeID) ([]driver.LiveRingLease, []driver.Lock, error) {
	got, err := read(f, fmt.Sprintf("%q", r), func() (got tables, err error) {
		got.seats, got.locks, err = f.forwarder.Table(ctx, r)
		return got, err
	})
	return got.seats, got.locks, err
}
