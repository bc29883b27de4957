package txn

import (
	"context"
	"fmt"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

// A Scope makes the calls of one method within a transaction. They take turns, so a whole execution does one
// thing at a time.
type Scope struct {
	Deadline time.Time

	own       Key
	isolated  bool // see Transaction.isolated
	execution coordinator
	turn      chan struct{} // a semaphore
	closed    chan struct{}
	// waiting holds the method's Caller.Entries while it waits for a call. The call does not return until it has taken
	// the function back, so the method cannot change its state while the function reads it.
	waiting chan EntriesFunc

	// The turn guards these.
	failed   *setback
	overlays []*index.Overlay
}

// A coordinator is an execution, or a participant's way to it.
type coordinator interface {
	call(ctx context.Context, k Key, owner troupe.ID, c *Call, caller progress) *reply
	entries(ctx context.Context, typ, index string) *reply
}

func newScope(own Key, deadline time.Time, isolated bool, execution coordinator) *Scope {
	return &Scope{
		Deadline: deadline, own: own, isolated: isolated, execution: execution,
		turn: make(chan struct{}, 1), closed: make(chan struct{}), waiting: make(chan EntriesFunc, 1),
	}
}

// inTurn runs f, unless the method has returned or the execution has failed. f may set s.failed.
func (s *Scope) inTurn(f func() error) (err error) {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-s.closed:
		return context.Canceled
	}
	if s.failed == nil {
		err = f()
	}
	if s.failed != nil {
		return s.failed.temporary()
	}
	return err
}

// A Caller is a method at the moment at which it calls a participant.
type Caller struct {
	Sent    int         // see engine.Tx.Sent
	Entries EntriesFunc // nil if its type has no index
}

// An EntriesFunc returns the entries that an entity's current state has in an index, by the entity's key.
type EntriesFunc func(index string) (map[string]store.IndexEntries, error)

// Call runs a method or a view of a participant.
func (s *Scope) Call(ctx context.Context, k Key, find Locator, c Call, from Caller) (data []byte, err error) {
	err = s.inTurn(func() error {
		owner, err := locate(ctx, find, k.ID)
		if err != nil {
			return err
		}
		s.waiting <- from.Entries
		r := s.execution.call(ctx, k, owner, &c, progress{from.Sent, from.Entries != nil})
		<-s.waiting
		s.failed = r.Setback
		if r.Error != nil {
			return wire.DecodeError(r.Error)
		}
		data = r.Data
		return nil
	})
	return data, err
}

// ownEntries reports the uncommitted entries of the method's entity to one of its callees. Any goroutine may call it.
func (s *Scope) ownEntries(index string) *reply {
	select {
	case read := <-s.waiting:
		defer func() { s.waiting <- read }()
		if read == nil {
			return new(reply)
		}
		entries, err := read(index)
		if err != nil {
			return refusal(remedyFor(err), s.own, err.Error())
		}
		return &reply{Entries: entries}
	default:
		return refusal(failTemporarily, s.own, "its method no longer waits for its call")
	}
}

// ChecksReads reports whether the commit checks what Find has read.
func (s *Scope) ChecksReads() bool { return s.isolated }

// Overlay returns what one Find must read through.
func (s *Scope) Overlay(ctx context.Context, d *index.Definition) (o *index.Overlay, err error) {
	err = s.inTurn(func() error {
		r := s.execution.entries(ctx, d.Type, index.StoredName(d))
		o = index.NewOverlay(d, r.Entries, s.overlays)
		s.failed = r.Setback
		if s.isolated {
			s.overlays = append(s.overlays, o)
		}
		return nil
	})
	return o, err
}

// reads follows a close without a setback.
func (s *Scope) reads() (all []engine.Read) {
	for _, o := range s.overlays {
		all = append(all, o.Reads()...)
	}
	return all
}

// close follows the method, and returns what keeps its execution from committing.
func (s *Scope) close() *setback {
	defer close(s.closed)
	select {
	case s.turn <- struct{}{}:
		return s.failed
	default:
		return &setback{failAsDefect, s.own, "its method has returned before one of its calls"}
	}
}

func (s *setback) String() string { return describe(s.About) + ": " + s.Reason }

func (s *setback) temporary() error {
	return fmt.Errorf("%w of the transaction, at %v", engine.ErrTemporary, s)
}
