package shard

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/shard/internal/fence"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A State is an entity's key-value data in troupe.Config.Store. Packages entity and persist add
// recovery and deduplication; use State to manage those yourself.
//
// Writes are fenced by the shard's epoch. Once the store knows a newer owner, the next write and
// all later calls fail with [store.ErrStaleEpoch], and the shard's entities stop on this node.
// Fencing relies on the database never losing a commit: a failover needs synchronous replication.
//
// Any entity ID works. Keys are UTF-8 without NUL; up to 1,977 bytes fit with every ID.
//
// Calls block, so give them a deadline. A State is safe for concurrent use, and keeps its epoch
// if it outlives the entity.
type State struct {
	bridge //lint:ignore U1000 extension.Open uses it

	of     *fence.Fence
	prefix string // of the entity's keys in those of its shard
}

// StateOf returns the calling entity's State without reading it. It returns [ErrNotEntity] for
// other actors and [ErrNoStore] on a node without a store.
func StateOf[M any](c *actor.Ctx[M]) (*State, error) {
	f, err := fenceOf(c.Self().Door(), c.Name())
	if err != nil {
		return nil, err
	}
	return &State{of: f, prefix: fence.StatePrefix + fence.EscapeID.Replace(c.Name()) + "/"}, nil
}

// fenceOf takes the door and the name of an actor.
func fenceOf(door any, id string) (*fence.Fence, error) {
	// Naming shell[M] here would make every calling package compile its own instance of it.
	r, ok := door.(interface {
		fenceOf(id string) (*fence.Fence, error)
	})
	if !ok {
		return nil, fmt.Errorf("state of actor %s: %w", printable.ID(id), ErrNotEntity)
	}
	return r.fenceOf(id)
}

func (k *refSink) fenceOf(id string) (*fence.Fence, error) {
	e := k.r.hosts.Find(id)
	if e == nil {
		return nil, fmt.Errorf("state of %s: %w", k.r.accounts.Describe(id), ErrNotEntity)
	}
	if e.Host().Fence == nil || k.r.replicas.remembered != nil {
		return nil, fmt.Errorf("state of %s: %w", k.r.accounts.Describe(e.ID()), ErrNoStore)
	}
	if err := k.r.storeUse.Need(); err != nil {
		return nil, fmt.Errorf("state of %s: %w", k.r.accounts.Describe(e.ID()), err)
	}
	return e.Host().Fence, nil
}

// stored returns the store's key for one of the entity's keys. If the ID would make it too long or
// not valid text, a hash of the prefix takes the prefix's place. The format is stored data.
func (s *State) stored(key string) string {
	if len(s.prefix)+len(key) <= driver.MaxKey && utf8.ValidString(s.prefix) && !strings.ContainsRune(s.prefix, 0) {
		return s.prefix + key
	}
	return fmt.Sprintf("state#%x/%s", sha256.Sum256([]byte(s.prefix)), key)
}

// Get reads a key. The entry of a missing key has the revision to pass to Put.
func (s *State) Get(ctx context.Context, key string) (driver.Entry, error) {
	var e driver.Entry
	err := s.of.Claim(ctx)
	if err == nil {
		e, err = s.of.Store.Get(ctx, s.of.Shard, s.stored(key))
	}
	if err != nil {
		return driver.Entry{}, s.failed("get", key, err)
	}
	e.Key = key
	return e, nil
}

// Put writes value if key is at the given revision, and returns the new one. After an error other
// than a refusal (see [driver.Refused]) the outcome is unknown, and the same call can be repeated.
func (s *State) Put(ctx context.Context, key string, at store.Revision, value []byte) (store.Revision, error) {
	var next store.Revision
	err := s.of.Claim(ctx)
	if err == nil {
		next, err = s.of.Store.Put(ctx, s.of.Ownership, s.stored(key), at, value)
	}
	if err != nil {
		return 0, s.failed("put", key, s.of.Check(err))
	}
	return next, nil
}

// Delete removes key if it is at the given revision, and returns the revision for the next Put.
// Errors are as for Put.
func (s *State) Delete(ctx context.Context, key string, at store.Revision) (store.Revision, error) {
	var next store.Revision
	err := s.of.Claim(ctx)
	if err == nil {
		next, err = s.of.Store.Delete(ctx, s.of.Ownership, s.stored(key), at)
	}
	if err != nil {
		return 0, s.failed("delete", key, s.of.Check(err))
	}
	return next, nil
}

func (s *State) failed(what, key string, err error) error {
	return fmt.Errorf("%s %.40q of an entity's state: %w", what, key, err)
}
