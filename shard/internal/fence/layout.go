package fence

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard/internal/shardid"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A Layout is a type's shard count and function, checked against the store. It is recorded
// there before any state is accessed; a type that stores nothing is free to change it.
type Layout struct {
	// Hosts must be set before the first claim, except in an [Unchecked] layout.
	Hosts *Hosts

	in       driver.State
	ring     driver.TypeID
	shardOf  placement.ShardFunc
	shards   int
	explicit bool // the count was declared
	log      *slog.Logger

	steps atomic.Uint64 // counts the parts of Record that have succeeded

	busy       chan struct{} // a semaphore for the fields below
	recorded   bool          // the store had this layout when it was last read
	verified   uint64        // the highest term that had begun before that read
	checked    uint64        // the highest term for which Hosts has checked the cluster
	term       uint64        // the highest for which Record has succeeded
	inferred   int           // the shard count of the state that was found without a record, or 0
	generation int           // of the first record read, or -1
}

func (l *Layout) record() shardlayout.Record {
	return shardlayout.Record{Shards: l.shards, Fingerprint: shardid.Fingerprint(l.shardOf, l.shards)}
}

func (l *Layout) String() string { return l.record().String() }

// A storedLayout is what the store says about a layout.
type storedLayout struct {
	shards int
	record shardlayout.Record // zero if the count is inferred from keys, or nothing is stored
	at     store.Revision
}

func (s storedLayout) recorded() bool { return s.record != shardlayout.Record{} }

func (l *Layout) read(ctx context.Context) (s storedLayout, err error) {
	s.record, s.at, err = shardlayout.Read(ctx, l.in, l.ring)
	if err != nil || s.recorded() {
		s.shards = s.record.Shards
		return s, err
	}
	if l.inferred == 0 { // every running node records the layout before it stores state, so one sample is enough
		found, err := sampleState(ctx, l.in, l.ring)
		if err != nil {
			return s, err
		}
		if l.inferred, err = l.infer(found); err != nil {
			return s, err
		}
	}
	s.shards = l.inferred
	return s, nil
}

// infer returns the shard count of state that has no record. Earlier releases allowed the count
// to change, so state may exist under two; the user then has to choose one.
func (l *Layout) infer(found sample) (int, error) {
	if n, ok := found.count(l.shardOf, l.shards); ok {
		return n, nil
	}
	rest := found.misplaced(l.shardOf, l.shards)
	other, mixed := rest.count(l.shardOf, l.shards)
	switch {
	case !mixed:
		return 0, fmt.Errorf("%w: entity %.80q is stored in shard %d, which does not fit the declared %v, and no other count fits all stored keys",
			ErrLayout, rest[0].id, rest[0].shard, l)
	case !l.explicit:
		return 0, fmt.Errorf("%w: stored with both %d and %d shards: set Shards to the one to use", ErrLayout, other, l.shards)
	}
	l.log.Warn("state is also stored under another shard count, and that state is not read",
		slog.Int("shards", l.shards), slog.Int("other", other))
	return l.shards, nil
}

// check compares the layout with the stored one, and notes whether that is complete.
func (l *Layout) check(s storedLayout) error {
	if l.generation < 0 {
		l.generation = s.record.Generation
	}
	err := l.conflict(s)
	l.recorded = err == nil && s.recorded() && !s.record.AnyFunction
	return err
}

func (l *Layout) conflict(s storedLayout) error {
	command := func(shards int) string {
		return fmt.Sprintf(`"troupe reshard --cluster %s URL %s %d"`, l.ring.Cluster, l.ring.Type, shards)
	}
	switch r := s.record; {
	case r.Next != 0:
		return layoutError(fmt.Sprintf("shard: a change from %d to %d shards is unfinished: stop all nodes and repeat %s", r.Shards, r.Next, command(r.Next)))
	case r.Generation > l.generation:
		return layoutError(fmt.Sprintf("shard: the type was changed to %d shards after this node had joined it: restart the node", r.Shards))
	case s.shards != l.shards:
		return layoutError(fmt.Sprintf("shard: Shards differs from the stored count: stored with %d shards, declared with %d shards; "+
			"set Shards to %[1]d or leave it unset, or stop all nodes and run %[3]s", s.shards, l.shards, command(l.shards)))
	case s.recorded() && !r.AnyFunction && r.Fingerprint != l.record().Fingerprint:
		return layoutError(fmt.Sprintf("shard: ShardOf differs from the stored function: stored with %s, declared with %v; "+
			"restore the function, or stop all nodes and run %s", r, l, command(l.shards)))
	}
	return nil
}

// A layoutError is an ErrLayout whose text names only the setting that differs.
type layoutError string

func (e layoutError) Error() string { return string(e) }
func (layoutError) Unwrap() error   { return ErrLayout }

// Record makes sure that the store has this layout on record, as of some time after a term began. A
// change of the layout fences all earlier terms, so a node that has missed one can claim nothing. For a
// term above 0, it also records this node in [Hosts]. Any goroutine may call Record.
func (l *Layout) Record(ctx context.Context, term uint64) error {
	select {
	case l.busy <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("%w: record the shard count: %w", store.ErrUnknown, ctx.Err())
	}
	defer func() { <-l.busy }()
	if l.recorded && term <= l.term {
		return nil
	}
	err := l.step(&l.verified, term, func() error {
		if err := l.verifyOrWrite(ctx); !errors.Is(err, store.ErrConflict) {
			return err
		}
		return l.verifyOrWrite(ctx) // another node was first
	})
	if err != nil || term == 0 {
		return err
	}
	if err := l.step(&l.checked, term, func() error { return l.Hosts.checkCluster(ctx, l.ring.Cluster) }); err != nil {
		return err
	}
	return l.step(&l.term, term, func() error { return l.Hosts.enter(ctx, l.ring) })
}

// step runs a part of Record unless that has succeeded for the term. With a slow store, all parts
// together may not fit into the time of one attempt. done is the part's highest term.
func (l *Layout) step(done *uint64, term uint64, part func() error) error {
	if term > 0 && term <= *done {
		return nil
	}
	if err := part(); err != nil {
		return err
	}
	*done = max(*done, term)
	l.steps.Add(1)
	return nil
}

func (l *Layout) verifyOrWrite(ctx context.Context) error {
	stored, err := l.read(ctx)
	if err == nil {
		err = l.check(stored)
	}
	if err != nil || l.recorded {
		return err
	}
	r := l.record()
	r.Generation = stored.record.Generation
	_, err = shardlayout.Write(ctx, l.in, l.ring, stored.at, r)
	l.recorded = err == nil
	return err
}

// ErrLayout is documented in package shard.
const ErrLayout = shardlayout.ErrLayout

// OpenLayout checks a declared layout against the store, and adopts the stored count unless shards
// is explicit. After an error other than ErrLayout, the result repeats the check in Record.
func OpenLayout(ctx context.Context, in driver.State, r driver.TypeID, f placement.ShardFunc, shards int, explicit bool, log *slog.Logger) (*Layout, error) {
	l := &Layout{in: in, ring: r, shardOf: f, shards: shards, explicit: explicit, log: log, busy: make(chan struct{}, 1), generation: -1}
	stored, err := l.read(ctx)
	if err != nil {
		return l, err
	}
	if !explicit {
		l.shards = stored.shards
	}
	for id := range shardid.Probes {
		if _, err := shardid.Of(f, id, l.shards); err != nil {
			return l, fmt.Errorf("%w: stored with %d shards: %w", ErrLayout, l.shards, err)
		}
	}
	return l, l.check(stored)
}

// Shards returns the shard count in effect.
func (l *Layout) Shards() int { return l.shards }

// Unchecked returns the Layout for state whose keys include the layout, and so cannot conflict.
func Unchecked(in driver.State, r driver.TypeID) *Layout {
	return &Layout{in: in, ring: r, busy: make(chan struct{}, 1), recorded: true, term: math.MaxUint64}
}
