package txn

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

// A Scope makes the calls of one method within a transaction. They take turns to begin, which gives them their order.
type Scope struct {
	Deadline time.Time
	Fitness  work.Fitness // the entity sets it after a direct call
	// Skips tells the entity to fail a direct call without running its method; see overtaking.go.
	Skips bool

	own       Key
	isolated  bool // see Transaction.isolated
	overlaps  bool // otherwise a call begins only when the last one has returned
	execution coordinator
	overrun   *overrun         // nil unless the call is direct
	turn      chan struct{}    // has a value while a call has the turn, so that only that call waits for changed
	overlays  []*index.Overlay // the turn guards these

	mu       sync.Mutex
	changed  sync.Cond
	entering int // calls that have the turn or wait for it
	running  int // calls and reads of an index
	// entries is the method's Caller.Entries. No call returns while that has readers, so the method cannot change its state meanwhile.
	entries EntriesFunc
	readers int
	failed  *setback
	closed  bool
}

// A coordinator is an execution, or a participant's way to it.
type coordinator interface {
	// begin gives a call its place in the order, and does not block. The caller must then call await.
	begin(ctx context.Context, c *outgoing)
	await(ctx context.Context, c *outgoing) *reply
	entries(ctx context.Context, typ, index string) *reply
}

func newScope(own Key, deadline time.Time, isolated, overlaps bool, execution coordinator) *Scope {
	s := &Scope{Deadline: deadline, own: own, isolated: isolated, overlaps: overlaps, execution: execution}
	s.changed.L = &s.mu
	return s
}

// enter waits for the turn and, with alone, for the running calls. It fails if the method has returned or the
// execution has failed. Otherwise the caller must call pass and leave.
func (s *Scope) enter(alone bool, entries EntriesFunc) error {
	s.update(func() {
		s.entering++
		if s.turn == nil { // most methods make no call
			s.turn = make(chan struct{}, 1)
		}
	})
	s.turn <- struct{}{}
	err := s.begin(alone, entries)
	if err != nil {
		s.pass()
	}
	return err
}

// begin is the part of enter that needs the turn.
func (s *Scope) begin(alone bool, entries EntriesFunc) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ; ; s.changed.Wait() {
		switch {
		case s.closed:
			return context.Canceled
		case s.failed != nil:
			return s.failed.temporary()
		case !alone || s.running == 0:
			s.running++
			s.entries = entries
			return nil
		}
	}
}

// pass ends a turn.
func (s *Scope) pass() {
	s.update(func() { s.entering-- })
	<-s.turn
}

// leave returns the error of a reply.
func (s *Scope) leave(r *reply) error {
	s.update(func() {
		for s.readers > 0 {
			s.changed.Wait()
		}
		s.running--
		s.failed = cmp.Or(s.failed, r.Setback)
	})
	switch {
	case r.Setback != nil:
		return r.Setback.temporary()
	case r.Error != nil:
		return wire.DecodeError(r.Error)
	}
	return nil
}

func (s *Scope) update(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	s.changed.Broadcast()
}

// A Caller is a method at the moment at which it calls a participant.
type Caller struct {
	Sent    int         // see engine.Tx.Sent
	Entries EntriesFunc // nil if its type has no index
}

// An EntriesFunc returns the entries that an entity's current state has in an index, by the entity's key.
type EntriesFunc func(index string) (map[string]driver.IndexEntries, error)

// Call runs a method or a view of a participant.
func (s *Scope) Call(ctx context.Context, k Key, find Locator, c Call, from Caller) ([]byte, error) {
	if _, err := find(k.ID); err != nil { // before the turn, so that the shards of concurrent calls are allocated together
		return nil, err
	}
	if err := s.enter(!s.overlaps, from.Entries); err != nil {
		return nil, err
	}
	call := &outgoing{Call: c, to: k, owner: locate(ctx, find, k.ID), caller: progress{from.Sent, from.Entries != nil}}
	s.execution.begin(ctx, call)
	s.pass()
	r := s.execution.await(ctx, call)
	if err := s.leave(r); err != nil {
		return nil, err
	}
	return r.Data, nil
}

// ownEntries reports the uncommitted entries of the method's entity to one of its callees. Any goroutine may call it.
func (s *Scope) ownEntries(index string) *reply {
	var read EntriesFunc
	s.update(func() {
		s.readers++
		if s.running > 0 {
			read = s.entries
		}
	})
	defer s.update(func() { s.readers-- })
	if read == nil {
		return refusal(failTemporarily, s.own, "its method no longer waits for its call")
	}
	entries, err := read(index)
	if err != nil {
		return refusal(remedyFor(err), s.own, err.Error())
	}
	return &reply{Entries: entries}
}

// ChecksReads reports whether the commit checks what Find has read.
func (s *Scope) ChecksReads() bool { return s.isolated }

// Overlay returns what one Find must read through.
func (s *Scope) Overlay(ctx context.Context, d *index.Definition) (*index.Overlay, error) {
	if err := s.enter(true, nil); err != nil {
		return nil, err
	}
	defer s.pass()
	r := s.execution.entries(ctx, d.Type, index.StoredName(d))
	o := index.NewOverlay(d, r.Entries, s.overlays)
	if s.isolated {
		s.overlays = append(s.overlays, o)
	}
	return o, s.leave(r)
}

// reads follows a close without a setback.
func (s *Scope) reads() (all []engine.Read) {
	for _, o := range s.overlays {
		all = append(all, o.Reads()...)
	}
	return all
}

// close follows the method, and returns what keeps its execution from committing.
func (s *Scope) close() (failed *setback) {
	s.update(func() {
		s.closed, failed = true, s.failed
		if unfinished := s.running > 0 || s.entering > 0; unfinished && failed == nil {
			failed = &setback{failAsDefect, s.own, "its method has returned before one of its calls"}
		}
	})
	return failed
}

func (s *setback) String() string { return describe(s.About) + ": " + s.Reason }

func (s *setback) temporary() error {
	return fmt.Errorf("%w of the transaction, at %v", engine.ErrTemporary, s)
}
