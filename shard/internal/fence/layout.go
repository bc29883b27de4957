package fence

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/shardlayout"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard/internal/shardid"
	"github.com/troupe-go/troupe/store"
)

// A shardLayout is a type's shard count and function, checked against the store. It is recorded
// there before any state is accessed; a type that stores nothing is free to change it.
type Layout struct {
	in       store.State
	ring     store.Ring
	shardOf  placement.ShardFunc
	shards   int
	explicit bool // the count was declared
	log      *slog.Logger

	busy     chan struct{} // a semaphore for record
	recorded atomic.Bool
}

func (l *Layout) record() shardlayout.Record {
	return shardlayout.Record{Shards: l.shards, Fingerprint: shardid.Fingerprint(l.shardOf, l.shards)}
}

func (l *Layout) String() string { return l.record().String() }

// Metadata is the tenure for facts about a whole type. Any node may write under it.
func Metadata(r store.Ring) store.Tenure {
	return store.Tenure{Shard: r.Shard(shardlayout.Key), Epoch: store.Epoch{Term: 1}}
}

// A storedLayout is what the store says about a layout.
type storedLayout struct {
	shards int
	record shardlayout.Record // zero if the count is inferred from keys, or nothing is stored
}

func (s storedLayout) recorded() bool { return s.record != shardlayout.Record{} }

func (l *Layout) read(ctx context.Context) (s storedLayout, err error) {
	s.record, err = shardlayout.Read(ctx, l.in, l.ring)
	if err != nil || s.recorded() {
		s.shards = s.record.Shards
		return s, err
	}
	found, err := sampleState(ctx, l.in, l.ring, l.shards)
	if err != nil {
		return s, err
	}
	s.shards, err = l.infer(found)
	return s, err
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

func (l *Layout) check(s storedLayout) error {
	switch {
	case s.record == l.record():
		l.recorded.Store(true)
	case s.shards != l.shards:
		return layoutError(fmt.Sprintf("shard: Shards cannot change once a type has stored state: stored with %d shards, declared with %d shards; "+
			"set Shards to %[1]d or leave it unset, or copy the data to a type with another name", s.shards, l.shards))
	case s.recorded():
		return layoutError(fmt.Sprintf("shard: ShardOf cannot change once a type has stored state: stored with %s, declared with %v; "+
			"restore the function, or copy the data to a type with another name", s.record, l))
	}
	return nil
}

// A layoutError is an ErrLayout whose text names only the setting that differs.
type layoutError string

func (e layoutError) Error() string { return string(e) }
func (layoutError) Unwrap() error   { return ErrLayout }

// Record makes sure that the store has this layout on record. Any goroutine may call it.
func (l *Layout) Record(ctx context.Context) error {
	select {
	case l.busy <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("%w: record the shard count: %w", store.ErrUnknown, ctx.Err())
	}
	defer func() { <-l.busy }()
	if err := l.verify(ctx); err != nil || l.recorded.Load() {
		return err
	}
	_, err := l.in.Put(ctx, Metadata(l.ring), shardlayout.Key, 0, []byte(l.String()))
	if errors.Is(err, store.ErrConflict) { // another node was first
		return l.verify(ctx)
	}
	l.recorded.Store(err == nil)
	return err
}

func (l *Layout) verify(ctx context.Context) error {
	if l.recorded.Load() {
		return nil
	}
	stored, err := l.read(ctx)
	if err != nil {
		return err
	}
	return l.check(stored)
}

// ErrLayout is documented in package shard.
const ErrLayout = shardlayout.ErrLayout

// OpenLayout checks a declared layout against the store, and adopts the stored count unless shards
// is explicit. After an error other than ErrLayout, the result repeats the check in Record.
func OpenLayout(ctx context.Context, in store.State, r store.Ring, f placement.ShardFunc, shards int, explicit bool, log *slog.Logger) (*Layout, error) {
	l := &Layout{in: in, ring: r, shardOf: f, shards: shards, explicit: explicit, log: log, busy: make(chan struct{}, 1)}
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
func Unchecked(in store.State, r store.Ring) *Layout {
	l := &Layout{in: in, ring: r, busy: make(chan struct{}, 1)}
	l.recorded.Store(true)
	return l
}
