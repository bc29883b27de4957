package shard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/store"
)

// ErrLayout reports that a type's state is stored under another shard count or shard function
// than the type declares, so its entities would not find it. The error names both. Leave Shards
// unset to adopt the stored count, declare what is stored, or give the type another Name.
const ErrLayout = actor.Error("shard: state is stored under another Shards or ShardOf")

const (
	// declaration names the shard and the key under which a type's layout is recorded.
	declaration = "declaration"
	// layoutFormat is stored, and compared between nodes.
	layoutFormat = "%d shards, ShardOf %08x"
)

// A shardLayout is a type's shard count and function, checked against the store. It is recorded
// there before any state is accessed; a type that stores nothing is free to change it.
type shardLayout struct {
	in       store.State
	ring     store.Ring
	shardOf  placement.ShardFunc
	shards   int
	explicit bool // the count was declared
	log      *slog.Logger

	busy     chan struct{} // a semaphore for record
	recorded atomic.Bool
}

// layoutOf returns where a node keeps the layout of a type.
func layoutOf(n node, name string) *atomic.Pointer[shardLayout] {
	type key string
	return n.Component(key(name), func() any { return new(atomic.Pointer[shardLayout]) }).(*atomic.Pointer[shardLayout])
}

// withStoredLayout checks t against the store and adopts the stored count unless t's is explicit.
// If the store is unavailable, the check is left to the first access to state.
func withStoredLayout[M any](n node, t Type[M], explicit bool) (Type[M], error) {
	if n.Store() == nil {
		return t, nil
	}
	l := &shardLayout{
		in: n.Store(), ring: store.Ring{Cluster: n.Name(), Type: t.Name}, shardOf: t.ShardOf, shards: t.Shards,
		explicit: explicit, log: n.Log().With(slog.String("type", t.Name)), busy: make(chan struct{}, 1),
	}
	ctx, cancel := context.WithTimeout(context.Background(), storeWithin)
	defer cancel()
	stored, err := l.read(ctx)
	if err == nil && !explicit && stored.shards != t.Shards {
		t.Shards, l.shards = stored.shards, stored.shards
		if err := t.validate(); err != nil {
			return t, fmt.Errorf("%w: stored with %d shards: %w", ErrLayout, t.Shards, err)
		}
	}
	if err == nil {
		err = l.check(stored)
	}
	if err == nil && t.Remember {
		err = l.record(ctx)
	}
	switch conflict := errors.Is(err, ErrLayout); {
	case err == nil:
	case conflict && t.Remember:
		return t, fmt.Errorf("%w: %w", ErrRemembered, err)
	case conflict:
		return t, err
	case t.Remember:
		return t, fmt.Errorf("compare with what is remembered in the store: %w", err)
	default:
		l.log.Warn("cannot read the stored shard count; it is checked before state is accessed", slog.Any("error", err))
	}
	layoutOf(n, t.Name).Store(l)
	return t, nil
}

func (l *shardLayout) String() string {
	return fmt.Sprintf(layoutFormat, l.shards, fingerprint(l.shardOf, l.shards))
}

// metadata is the tenure for facts about a whole type. Any node may write under it.
func metadata(r store.Ring) store.Tenure {
	return store.Tenure{Shard: r.Shard(declaration), Epoch: store.Epoch{Term: 1}}
}

// A storedLayout is what the store says about a layout.
type storedLayout struct {
	shards int
	record string // empty if the count is inferred from keys, or nothing is stored
}

func (l *shardLayout) read(ctx context.Context) (s storedLayout, err error) {
	e, err := l.in.Get(ctx, metadata(l.ring).Shard, declaration)
	if err != nil {
		return s, err
	}
	if e.Exists() {
		s.record = string(e.Value)
		if _, err := fmt.Sscanf(s.record, layoutFormat, &s.shards, new(uint32)); err != nil {
			return s, fmt.Errorf("%w: unreadable record %.80q", ErrLayout, s.record)
		}
		return s, nil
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
func (l *shardLayout) infer(found sample) (int, error) {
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

func (l *shardLayout) check(s storedLayout) error {
	switch {
	case s.record == l.String():
		l.recorded.Store(true)
	case s.record != "":
		return fmt.Errorf("%w: stored with %s, declared with %v", ErrLayout, s.record, l)
	case s.shards != l.shards:
		return fmt.Errorf("%w: stored with %d shards, declared with %v", ErrLayout, s.shards, l)
	}
	return nil
}

// record makes sure that the store has this layout on record. Any goroutine may call it.
func (l *shardLayout) record(ctx context.Context) error {
	select {
	case l.busy <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("%w: record the shard count: %w", store.ErrUnknown, ctx.Err())
	}
	defer func() { <-l.busy }()
	if err := l.verify(ctx); err != nil || l.recorded.Load() {
		return err
	}
	_, err := l.in.Put(ctx, metadata(l.ring), declaration, 0, []byte(l.String()))
	if errors.Is(err, store.ErrConflict) { // another node was first
		return l.verify(ctx)
	}
	l.recorded.Store(err == nil)
	return err
}

func (l *shardLayout) verify(ctx context.Context) error {
	if l.recorded.Load() {
		return nil
	}
	stored, err := l.read(ctx)
	if err != nil {
		return err
	}
	return l.check(stored)
}
