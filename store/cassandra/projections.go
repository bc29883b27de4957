package cassandra

import (
	"cmp"
	"context"
	"slices"

	"github.com/troupe-go/troupe/store/driver"
)

const (
	offsetPart  = "offset"
	feedsAtOnce = 16 // each may fill the page, so more would mostly be read in vain
)

// projections keeps a partition for each projection, with a row for each offset, and one with their names.
type projections struct {
	db    *database
	feeds *feeds
}

type projectionHeader struct {
	Type       string                `json:"type"`
	Workers    int                   `json:"workers"`
	Mode       driver.ProjectionMode `json:"mode"`
	Generation int64                 `json:"generation"` // 0 if it is not registered
	Resetting  bool                  `json:"resetting,omitzero"`
}

func (s projections) partition(id driver.ProjectionID) partition {
	return partition{s.db, "projection", driver.TypeID{Cluster: id.Cluster}, id.Name}
}

func (s projections) names(cluster string) partition {
	return partition{db: s.db, kind: "projections", ring: driver.TypeID{Cluster: cluster}}
}

// RegisterProjection implements [driver.Projections].
func (s projections) RegisterProjection(ctx context.Context, p driver.Projection) error {
	if err := p.Check(); err != nil {
		return err
	}
	if !hasFeed(p.Type) {
		return unsupported(`projections of types whose names begin with "workflow."`)
	}
	if err := s.db.keepFeeds(ctx, driver.TypeID{Cluster: p.Cluster, Type: p.Type}); err != nil {
		return err
	}
	_, err := update(ctx, s.names(p.Cluster), func(names *[]string) ([]statement, error) {
		at, found := slices.BinarySearch(*names, p.Name)
		if found {
			return nil, errUnchanged
		}
		*names = slices.Insert(*names, at, p.Name)
		return nil, nil
	})
	if err != nil {
		return err
	}
	_, err = update(ctx, s.partition(p.ProjectionID), func(h *projectionHeader) ([]statement, error) {
		switch {
		case h.Generation == 0:
			*h = projectionHeader{Type: p.Type, Workers: p.Workers, Generation: 1}
		case h.Type != p.Type || h.Workers != p.Workers:
			return nil, p.Conflict()
		case h.Mode != driver.ProjectionRetired:
			return nil, errUnchanged
		}
		h.Mode = driver.ProjectionRunning
		return nil, nil
	})
	return err
}

func (s projections) change(ctx context.Context, id driver.ProjectionID, edit func(*projectionHeader) ([]statement, error)) error {
	if err := id.Check(); err != nil {
		return err
	}
	_, err := update(ctx, s.partition(id), func(h *projectionHeader) ([]statement, error) {
		if h.Generation == 0 {
			return nil, id.Conflict()
		}
		return edit(h)
	})
	return err
}

// SetProjectionMode implements [driver.Projections].
func (s projections) SetProjectionMode(ctx context.Context, id driver.ProjectionID, mode driver.ProjectionMode) error {
	return s.change(ctx, id, func(h *projectionHeader) ([]statement, error) {
		h.Mode = mode
		return nil, nil
	})
}

// RewindProjection implements [driver.Projections].
func (s projections) RewindProjection(ctx context.Context, id driver.ProjectionID) error {
	return s.change(ctx, id, func(h *projectionHeader) ([]statement, error) {
		h.Generation, h.Resetting = h.Generation+1, true
		return []statement{s.partition(id).remove(`part = 'offset'`)}, nil
	})
}

// SaveOffsets implements [driver.Projections]. It reads the worker's fence after the header, so a checkpoint
// never overwrites that of a successor.
func (s projections) SaveOffsets(ctx context.Context, c driver.Checkpoint) error {
	return s.change(ctx, c.ProjectionID, func(h *projectionHeader) (changes []statement, err error) {
		var shard shardHeader
		if _, err := shardPartition(s.db, c.Worker.Shard).readAt(ctx, s.db.quorum, &shard); err != nil {
			return nil, err
		}
		if h.Generation != c.Generation || shard.Fence.Epoch != c.Worker.Epoch {
			return nil, c.Conflict()
		}
		h.Resetting = false
		for _, o := range c.Offsets {
			changes = append(changes, s.partition(c.ProjectionID).insertOffset(o))
		}
		return changes, nil
	})
}

func (p partition) insertOffset(o driver.Offset) statement {
	return p.insert(offsetPart, row{Record: driver.Record{Name: o.Failure, Data: encode(o.Position)}, key: o.Shard})
}

// saved returns the offsets by shard. The read is serial, so that it shows a rewind that the header has.
func (s projections) saved(ctx context.Context, id driver.ProjectionID) (map[string]driver.Offset, error) {
	offsets := map[string]driver.Offset{}
	var damaged error
	err := scan(ctx, s.partition(id).rows(`part = 'offset'`), func(r row) bool {
		o := driver.Offset{Shard: r.key, Failure: r.Name}
		damaged = decode(r.Data, &o.Position)
		offsets[o.Shard] = o
		return damaged == nil
	})
	return offsets, cmp.Or(err, damaged)
}

// describe returns a projection's state without its progress.
func (s projections) describe(ctx context.Context, id driver.ProjectionID) (driver.ProjectionState, error) {
	var h projectionHeader
	_, err := s.partition(id).readAt(ctx, s.db.quorum, &h)
	return driver.ProjectionState{
		Projection: driver.Projection{ProjectionID: id, Type: h.Type, Workers: h.Workers},
		Mode:       h.Mode, Generation: h.Generation, Resetting: h.Resetting,
	}, err
}

func (s projections) registered(ctx context.Context, cluster string) ([]driver.ProjectionState, error) {
	var names []string
	if _, err := s.names(cluster).readAt(ctx, s.db.quorum, &names); err != nil {
		return nil, err
	}
	all, err := mapAll(names, func(name string) (driver.ProjectionState, error) {
		return s.describe(ctx, driver.ProjectionID{Cluster: cluster, Name: name})
	})
	return slices.DeleteFunc(all, func(p driver.ProjectionState) bool { return p.Generation == 0 }), err
}

// Offsets implements [driver.Projections].
func (s projections) Offsets(ctx context.Context, id driver.ProjectionID) ([]driver.Offset, error) {
	p, err := s.describe(ctx, id)
	if err != nil || p.Generation == 0 {
		return nil, err
	}
	return s.offsets(ctx, p.Projection)
}

func (s projections) offsets(ctx context.Context, p driver.Projection) ([]driver.Offset, error) {
	saved, err := s.saved(ctx, p.ProjectionID)
	if err != nil {
		return nil, err
	}
	all, err := heads{s.db, driver.TypeID{Cluster: p.Cluster, Type: p.Type}}.ofFeeds(ctx)
	for i, o := range all {
		all[i].Position, all[i].Failure = saved[o.Shard].Position, saved[o.Shard].Failure
	}
	return all, err
}

// ListProjections implements [driver.Projections]. Lag is measured on the nodes' clocks.
func (s projections) ListProjections(ctx context.Context, cluster string) ([]driver.ProjectionState, error) {
	all, err := s.registered(ctx, cluster)
	if err != nil {
		return nil, err
	}
	return mapAll(all, func(p driver.ProjectionState) (driver.ProjectionState, error) {
		offsets, err := s.offsets(ctx, p.Projection)
		if err != nil {
			return p, err
		}
		for _, o := range offsets {
			p.Head, p.Position, p.Failure = p.Head+o.Head, p.Position+o.Position, max(p.Failure, o.Failure)
		}
		p.Lag, err = s.feeds.lag(ctx, driver.TypeID{Cluster: cluster, Type: p.Type}, offsets)
		return p, err
	})
}

// ReadEvents implements [driver.Projections]. It returns no event beyond the Head that Offsets reports.
func (s projections) ReadEvents(ctx context.Context, r driver.TypeID, after []driver.Offset, limit int) ([][]driver.ShardEvent, error) {
	pages, room := make([][]driver.ShardEvent, len(after)), pageRoom{limit, driver.PageBytes}
	for start := 0; start < len(after) && room.left(); start += feedsAtOnce {
		found, err := mapAll(after[start:min(start+feedsAtOnce, len(after))], func(o driver.Offset) ([]driver.ShardEvent, error) {
			head, err := heads{s.db, r}.read(ctx, o.Shard)
			if err != nil || head <= o.Position {
				return nil, err
			}
			return s.feeds.read(ctx, s.feeds.partition(r, o.Shard), span{o.Position + 1, head}, room)
		})
		if err != nil {
			return nil, err
		}
		for i, events := range found {
			for n := 0; n < len(events) && room.left(); n++ {
				pages[start+i] = events[:n+1]
				room.use(len(events[n].Data))
			}
		}
	}
	return pages, nil
}
