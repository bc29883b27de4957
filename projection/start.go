package projection

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/internal/storage/optional"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// With Config.StartAtEnd, a new projection has an entry in driver.State with the shards' last positions at its first Join.
// Those can only be read once it is registered. So the entry is first written as startPending, which distinguishes an
// interrupted first Join from a projection that existed without the option. Both writes are conditional, and one node wins.
const startPending = "null"

// entriesOf returns the owner of one kind of entries, whose keys are the names of projections. Any node may write them.
func entriesOf(cluster, kind string) driver.Ownership {
	return driver.Ownership{Shard: driver.Shard{Cluster: cluster, Type: "troupe.projections", ID: kind}, Epoch: driver.Epoch{Term: 1}}
}

// The kinds of entries.
const (
	starts       = "starts"
	missedPruned = "missed-pruned"
)

// replaceEntry stores the result of value if the projection's entry equals old, which is empty for a missing one.
func (p *Projection) replaceEntry(ctx context.Context, kind, old string, value func() ([]byte, error)) error {
	owner := entriesOf(p.id.Cluster, kind)
	e, err := p.node.Store().Get(ctx, owner.Shard, p.id.Name)
	if err != nil || string(e.Value) != old {
		return err
	}
	data, err := value()
	if err != nil {
		return err
	}
	_, err = p.node.Store().Put(ctx, owner, p.id.Name, e.Revision, data)
	if errors.Is(err, store.ErrConflict) { // another node was first
		return nil
	}
	return err
}

// register adds the projection to the store. When it succeeds, the start is final.
func (p *Projection) register(ctx context.Context) error {
	registered := driver.Projection{ProjectionID: p.id, Type: p.feed.Ring().Type, Workers: p.config.Workers}
	if !p.config.StartAtEnd {
		return p.db.RegisterProjection(ctx, registered)
	}
	_, err := p.Status(ctx)
	if errors.Is(err, ErrNotFound) {
		err = p.replaceEntry(ctx, starts, "", func() ([]byte, error) { return []byte(startPending), nil })
	}
	if err == nil {
		err = p.db.RegisterProjection(ctx, registered)
	}
	if err != nil {
		return err
	}
	return p.replaceEntry(ctx, starts, startPending, func() ([]byte, error) {
		offsets, err := p.currentOffsets(ctx)
		if err != nil {
			return nil, err
		}
		return json.Marshal(headsOf(offsets))
	})
}

// currentOffsets returns offsets whose heads include all events committed before the call.
func (p *Projection) currentOffsets(ctx context.Context) ([]driver.Offset, error) {
	if feeds := optional.Of(p.node).DeferredFeeds; feeds != nil {
		if err := feeds.Flush(ctx, p.feed.Ring()); err != nil {
			return nil, err
		}
	}
	return p.db.Offsets(ctx, p.id)
}

func headsOf(offsets []driver.Offset) map[string]int64 {
	heads := make(map[string]int64, len(offsets))
	for _, o := range offsets {
		heads[o.Shard] = o.Head
	}
	return heads
}

// skipHistory moves the worker's offsets up to the stored start, also if the option has since been removed. A rebuild has no start.
func (w *worker) skipHistory(ctx context.Context) error {
	if w.status.Generation > 1 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout+w.of.config.Timeout)
	defer cancel()
	e, err := w.of.node.Store().Get(ctx, entriesOf(w.of.id.Cluster, starts).Shard, w.of.id.Name)
	if err != nil || len(e.Value) == 0 {
		return err
	}
	if string(e.Value) == startPending && w.of.config.StartAtEnd { // only after a restore
		return errors.Join(errors.New("the start of the projection was not yet stored"), w.of.register(ctx))
	}
	var start map[string]int64
	if err := json.Unmarshal(e.Value, &start); err != nil {
		return fmt.Errorf("read the start of the projection: %w", err)
	}
	var to []driver.Offset
	for _, c := range w.progress.cursors {
		if c.Position < start[c.Shard] {
			to = append(to, driver.Offset{Shard: c.Shard, Position: start[c.Shard], Head: c.Head})
		}
	}
	return w.skipTo(ctx, to)
}
