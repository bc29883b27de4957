package cassandra

import (
	"cmp"
	"context"
	"slices"

	"github.com/troupe-go/troupe/store/cassandra/internal/coordination"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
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
	return s.db.partition("projection", driver.TypeID{Cluster: id.Cluster}, id.Name)
}

func (s projections) names(cluster string) partition {
	return s.db.partition("projections", driver.TypeID{Cluster: cluster}, "")
}

// RegisterProjection implements [driver.Projections].
func (s projections) RegisterProjection(ctx context.Context, p driver.Projection) error {
	if err := p.Check(); err != nil {
		return err
	}
	if !hasFeed(p.Type) {
		return cql.Unsupported(`projections of types whose names begin with "workflow."`)
	}
	if err := s.db.keepFeeds(ctx, driver.TypeID{Cluster: p.Cluster, Type: p.Type}); err != nil {
		return err
	}
	_, err := cql.Update(ctx, s.names(p.Cluster).Partition, func(names *[]string) ([]cql.Statement, error) {
		at, found := slices.BinarySearch(*names, p.Name)
		if found {
			return nil, cql.ErrUnchanged
		}
		*names = slices.Insert(*names, at, p.Name)
		return nil, nil
	})
	if err != nil {
		return err
	}
	_, err = cql.Update(ctx, s.partition(p.ProjectionID).Partition, func(h *projectionHeader) ([]cql.Statement, error) {
		switch {
		case h.Generation == 0:
			*h = projectionHeader{Type: p.Type, Workers: p.Workers, Generation: 1}
		case h.Type != p.Type || h.Workers != p.Workers:
			return nil, p.Conflict()
		case h.Mode != driver.ProjectionRetired:
			return nil, cql.ErrUnchanged
		}
		h.Mode = driver.ProjectionRunning
		return nil, nil
	})
	return err
}

func (s projections) change(ctx context.Context, id driver.ProjectionID, edit func(*projectionHeader) ([]cql.Statement, error)) error {
	if err := id.Check(); err != nil {
		return err
	}
	_, err := cql.Update(ctx, s.partition(id).Partition, func(h *projectionHeader) ([]cql.Statement, error) {
		if h.Generation == 0 {
			return nil, id.Conflict()
		}
		return edit(h)
	})
	return err
}

// SetProjectionMode implements [driver.Projections].
func (s projections) SetProjectionMode(ctx context.Context, id driver.ProjectionID, mode driver.ProjectionMode) error {
	return s.change(ctx, id, func(h *projectionHeader) ([]cql.Statement, error) {
		h.Mode = mode
		return nil, nil
	})
}

// RewindProjection implements [driver.Projections].
func (s projections) RewindProjection(ctx context.Context, id driver.ProjectionID) error {
	return s.change(ctx, id, func(h *projectionHeader) ([]cql.Statement, error) {
		h.Generation, h.Resetting = h.Generation+1, true
		return []cql.Statement{s.partition(id).Remove(`part = 'offset'`)}, nil
	})
}

// SaveOffsets implements [driver.Projections]. It reads the worker's fence after the header, so a checkpoint
// never overwrites that of a successor.
func (s projections) SaveOffsets(ctx context.Context, c driver.Checkpoint) error {
	return s.change(ctx, c.ProjectionID, func(h *projectionHeader) (changes []cql.Statement, err error) {
		var shard coordination.ShardHeader
		if _, err := coordination.ShardPartition(s.db.DB, c.Worker.Shard).ReadAt(ctx, s.db.Quorum, &shard); err != nil {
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

func (p partition) insertOffset(o driver.Offset) cql.Statement {
	return p.Insert(offsetPart, cql.Row{Record: driver.Record{Name: o.Failure, Data: cql.Encode(o.Position)}, Key: o.Shard})
}

// saved returns the offsets by shard. The read is serial, so that it shows a rewind that the header has.
func (s projections) saved(ctx context.Context, id driver.ProjectionID) (map[string]driver.Offset, error) {
	offsets := map[string]driver.Offset{}
	var damaged error
	err := cql.Scan(ctx, s.partition(id).Rows(`part = 'offset'`), func(r cql.Row) bool {
		o := driver.Offset{Shard: r.Key, Failure: r.Name}
		damaged = cql.Decode(r.Data, &o.Position)
		offsets[o.Shard] = o
		return damaged == nil
	})
	return offsets, cmp.Or(err, damaged)
}

// describe returns a projection's state without its progress.
func (s projections) describe(ctx context.Context, id driver.ProjectionID) (driver.ProjectionState, error) {
	var h projectionHeader
	_, err := s.partition(id).ReadAt(ctx, s.db.Quorum, &h)
	return driver.ProjectionState{
		Projection: driver.Projection{ProjectionID: id, Type: h.Type, Workers: h.Workers},
		Mode:       h.Mode, Generation: h.Generation, Resetting: h.Resetting,
	}, err
}

func (s projections) registered(ctx context.Context, cluster string) ([]driver.ProjectionState, error) {
	var names []string
	if _, err := s.names(cluster).ReadAt(ctx, s.db.Quorum, &names); err != nil {
		return nil, err
	}
	all, err := cql.MapAll(names, func(name string) (driver.ProjectionState, error) {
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
	return cql.MapAll(all, func(p driver.ProjectionState) (driver.ProjectionState, error) {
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
	pages, room := make([][]driver.ShardEvent, len(after)), cql.PageRoom{Items: limit, Bytes: driver.PageBytes}
	for start := 0; start < len(after) && room.Left(); start += feedsAtOnce {
		found, err := cql.MapAll(after[start:min(start+feedsAtOnce, len(after))], func(o driver.Offset) ([]driver.ShardEvent, error) {
			head, err := heads{s.db, r}.read(ctx, o.Shard)
			if err != nil || head <= o.Position {
				return nil, err
			}
			return s.feeds.read(ctx, s.feeds.partition(r, o.Shard), cql.Span{First: o.Position + 1, Last: head}, room)
		})
		if err != nil {
			return nil, err
		}
		for i, events := range found {
			for n := 0; n < len(events) && room.Left(); n++ {
				pages[start+i] = events[:n+1]
				room.Use(len(events[n].Data))
			}
		}
	}
	return pages, nil
}
