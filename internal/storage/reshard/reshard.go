// Package reshard changes the shard count of a type whose nodes are stopped. It rewrites no data: the
// journal and the inbox are addressed by entity. See docs/design/changing-data.md.
package reshard

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A Change gives one type a new shard count, and lets it take a new shard function.
type Change struct {
	Store  store.Store
	Ring   driver.TypeID
	Shards int
	// Clusters lists up to limit clusters of the database, for the error about an unknown type. It is optional.
	Clusters func(ctx context.Context, db store.Store, limit int) ([]string, error)
	// Timeout limits each request to the store.
	Timeout time.Duration
	// Confirm is called with the current count before the first write. Its error ends the change.
	Confirm func(shards int) error
	// Progress is called as shards are checked and fenced, by one goroutine at a time.
	Progress func(step string, done, total int)
}

// CheckCount returns an error for a count that no type can have.
func CheckCount(shards int) error {
	if shards < 1 || shards > shardlayout.MaxShards {
		return fmt.Errorf("the shard count is %d: use 1 to %d", shards, shardlayout.MaxShards)
	}
	return nil
}

// Run makes the change, or completes it after an interruption.
func (c Change) Run(ctx context.Context) error {
	if err := CheckCount(c.Shards); err != nil {
		return err
	}
	old, at, err := c.readRecord(ctx)
	if err != nil {
		return err
	}
	if old.AnyFunction && old.Next == 0 && old.Shards == c.Shards {
		return nil // it is complete, and no node has stored anything since
	}
	if err := c.checkStopped(ctx); err != nil {
		return err
	}
	if old.Next == 0 {
		if at, err = c.begin(ctx, old, at); err != nil {
			return err
		}
	}
	old.Next = 0
	err = c.complete(ctx, old, at)
	if errors.Is(err, errShardState) { // a node that missed the stop has written it before the fence
		if _, undoErr := c.writeRecord(ctx, at, old); undoErr != nil {
			return unfinished(errors.Join(err, undoErr))
		}
		return err
	}
	return unfinished(err)
}

func unfinished(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the change may be unfinished, and nodes then refuse the type; repeat the command: %w", err)
}

// readRecord returns the type's record, if that allows this change.
func (c Change) readRecord(ctx context.Context) (shardlayout.Record, store.Revision, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	r, at, err := shardlayout.Read(ctx, c.Store, c.Ring)
	switch {
	case err != nil:
	case r.Shards <= 1 && strings.HasPrefix(c.Ring.Type, "limit."), r.Shards == 0 && strings.HasPrefix(c.Ring.Type, "projection."):
		err = fmt.Errorf("the shard count of %.130q is fixed: a limit has one shard, and a projection one for each worker", c.Ring.Type)
	case r.Shards == 0:
		err = fmt.Errorf("cluster %.130q has no stored type %.130q: %s", c.Ring.Cluster, c.Ring.Type, c.unknownTypeHint(ctx))
	case r.Next != 0 && r.Next != c.Shards:
		err = fmt.Errorf("a change to %d shards is unfinished: repeat the command with that count first", r.Next)
	}
	return r, at, err
}

// unknownTypeHint looks for a workflow, task or stream that was named without its prefix, and then
// for other clusters.
func (c Change) unknownTypeHint(ctx context.Context) string {
	for _, prefix := range []string{"workflow.", "task.", "stream."} {
		ring := c.Ring
		ring.Type = prefix + ring.Type
		r, _, err := shardlayout.Read(ctx, c.Store, ring)
		if err == nil && r.Shards > 0 {
			return fmt.Sprintf("did you mean %q?", ring.Type)
		}
	}
	if others := c.otherClusters(ctx); len(others) > 0 {
		return fmt.Sprintf("check --cluster and the type's name; other clusters in the database: %.130q", others)
	}
	return "check --cluster and the type's name; a type that has stored nothing can take any count without this command"
}

func (c Change) otherClusters(ctx context.Context) []string {
	if c.Clusters == nil {
		return nil
	}
	const shown = 100
	names, _ := c.Clusters(ctx, c.Store, shown) // a failure only shortens the hint
	return slices.DeleteFunc(names, func(name string) bool { return name == c.Ring.Cluster })
}

func (c Change) writeRecord(ctx context.Context, at store.Revision, r shardlayout.Record) (store.Revision, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	at, err := shardlayout.Write(ctx, c.Store, c.Ring, at, r)
	if errors.Is(err, store.ErrConflict) {
		err = fmt.Errorf("another command or a node has changed the type meanwhile: %w", err)
	}
	return at, err
}

func (c Change) checkStopped(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	live, err := c.Store.Live(ctx, c.Ring.Cluster)
	if err != nil || len(live) == 0 {
		return err
	}
	var left time.Duration
	for _, r := range live {
		left = max(left, r.Left)
	}
	return fmt.Errorf("stop all nodes first: the cluster has %d, such as %s; if they have crashed, their registrations expire in %v",
		len(live), live[0].Address, left.Truncate(time.Second)+time.Second)
}

// begin marks the type as changing, after which no node joins it or claims a shard in a new term.
func (c Change) begin(ctx context.Context, r shardlayout.Record, at store.Revision) (store.Revision, error) {
	if err := c.checkNoShardState(ctx, r.Shards); err != nil {
		return 0, err
	}
	if err := c.Confirm(r.Shards); err != nil {
		return 0, err
	}
	if err := c.checkStopped(ctx); err != nil { // both steps above can take long
		return 0, err
	}
	r.Next = c.Shards
	at, err := c.writeRecord(ctx, at, r)
	return at, unfinished(err)
}

func (c Change) complete(ctx context.Context, old shardlayout.Record, at store.Revision) error {
	epoch, err := c.fence(ctx, old.Shards)
	if err != nil {
		return fmt.Errorf("fence the shards: %w", err)
	}
	if err := c.checkNoShardState(ctx, old.Shards); err != nil {
		return err
	}
	if err := c.deletePins(ctx, epoch); err != nil {
		return fmt.Errorf("delete the pinned homes: %w", err)
	}
	if err := c.releaseRingLeases(ctx); err != nil {
		return fmt.Errorf("release the ring leases: %w", err)
	}
	if err := c.cut(ctx, old); err != nil {
		return fmt.Errorf("store the last event positions: %w", err)
	}
	_, err = c.writeRecord(ctx, at, shardlayout.Record{Shards: c.Shards, AnyFunction: true, Generation: old.Generation + 1})
	return err
}

func (c Change) cut(ctx context.Context, old shardlayout.Record) error {
	db, ok := c.Store.(driver.Cutter)
	if !ok { // Cassandra, where an entity keeps its feed
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	last, err := db.CutPositions(ctx, c.Ring)
	if err != nil {
		return err
	}
	return shardlayout.WriteCut(ctx, c.Store, c.Ring, old, last)
}
