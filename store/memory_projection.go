package store

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/store/driver"
)

type memoryProjection struct {
	state   driver.ProjectionState // without the totals
	offsets map[string]driver.Offset
}

func (p *memoryProjection) reads(s driver.Shard) bool {
	return p.state.Cluster == s.Cluster && p.state.Type == s.Type
}

// unread reports whether a projection still needs the event at a position.
func (j memoryJournal) unread(s driver.Shard, position int64) bool {
	for _, p := range j.projections {
		if p.reads(s) && p.state.Mode != driver.ProjectionRetired && p.offsets[s.ID].Position < position {
			return true
		}
	}
	return false
}

// prune returns the log of a shard without the selected events.
func (j memoryJournal) prune(log shardLog, s driver.Shard, selected func(driver.ShardEvent) bool) shardLog {
	log.events = slices.DeleteFunc(log.events, func(e driver.ShardEvent) bool {
		pruned := selected(e)
		if pruned && j.unread(s, e.Position) {
			log.retained = append(log.retained, e)
		}
		return pruned
	})
	sorting.Func(log.retained, byPosition)
	return log
}

func byPosition(a, b driver.ShardEvent) int { return cmp.Compare(a.Position, b.Position) }

// after returns up to limit events, including retained ones.
func (l shardLog) after(position int64, limit int) (page []driver.ShardEvent) {
	for _, events := range [][]driver.ShardEvent{l.events, l.retained} {
		at := sort.Search(len(events), func(i int) bool { return events[i].Position > position })
		page = append(page, events[at:min(at+limit, len(events))]...)
	}
	sorting.Func(page, byPosition)
	return page[:min(limit, len(page))]
}

// RegisterProjection implements [driver.Projections].
func (m *Memory) RegisterProjection(ctx context.Context, p driver.Projection) error {
	if err := cmp.Or(p.Check(), ended(ctx)); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch old := m.journal.projections[p.ProjectionID]; {
	case old == nil:
		state := driver.ProjectionState{Projection: p, Mode: driver.ProjectionRunning, Generation: 1}
		m.journal.projections[p.ProjectionID] = &memoryProjection{state, map[string]driver.Offset{}}
	case old.state.Projection != p:
		return p.Conflict()
	case old.state.Mode == driver.ProjectionRetired:
		old.state.Mode = driver.ProjectionRunning
	}
	return nil
}

func (m *Memory) updateProjection(ctx context.Context, id driver.ProjectionID, update func(*memoryProjection) bool) error {
	if err := cmp.Or(id.Check(), ended(ctx)); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.journal.projections[id]; p == nil || !update(p) {
		return id.Conflict()
	}
	return nil
}

// SetProjectionMode implements [driver.Projections].
func (m *Memory) SetProjectionMode(ctx context.Context, id driver.ProjectionID, mode driver.ProjectionMode) error {
	return m.updateProjection(ctx, id, func(p *memoryProjection) bool {
		p.state.Mode = mode
		return true
	})
}

// RewindProjection implements [driver.Projections].
func (m *Memory) RewindProjection(ctx context.Context, id driver.ProjectionID) error {
	return m.updateProjection(ctx, id, func(p *memoryProjection) bool {
		p.state.Generation++
		p.state.Resetting = true
		clear(p.offsets)
		return true
	})
}

// SaveOffsets implements [driver.Projections].
func (m *Memory) SaveOffsets(ctx context.Context, c driver.Checkpoint) error {
	return m.updateProjection(ctx, c.ProjectionID, func(p *memoryProjection) bool {
		if p.state.Generation != c.Generation || m.shard(c.Worker.Shard).fence.Epoch != c.Worker.Epoch {
			return false
		}
		for _, o := range c.Offsets {
			handled := c.Times[o.Shard]
			stored := m.journal.eventTime(driver.Shard{Cluster: c.Cluster, Type: p.state.Type, ID: o.Shard}, o.Position)
			lost := handled != 0 && stored != handled && stored != driver.EventDeleted
			if lost {
				return false
			}
		}
		p.state.Resetting = false
		for _, o := range c.Offsets {
			p.offsets[o.Shard] = o
		}
		return true
	})
}

func (j memoryJournal) offsets(p *memoryProjection) (all []driver.Offset) {
	for s, log := range j.logs {
		if p != nil && p.reads(s) && log.position > 0 {
			o := p.offsets[s.ID]
			o.Shard, o.Head = s.ID, log.position
			all = append(all, o)
		}
	}
	return all
}

// Offsets implements [driver.Projections].
func (m *Memory) Offsets(ctx context.Context, id driver.ProjectionID) ([]driver.Offset, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.journal.offsets(m.journal.projections[id]), ended(ctx)
}

// ListProjections implements [driver.Projections].
func (m *Memory) ListProjections(ctx context.Context, cluster string) (all []driver.ProjectionState, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, p := range m.journal.projections {
		if id.Cluster != cluster {
			continue
		}
		s := p.state
		for _, o := range m.journal.offsets(p) {
			s.Head, s.Position, s.Failure = s.Head+o.Head, s.Position+o.Position, max(s.Failure, o.Failure)
			for _, e := range m.journal.logs[driver.Shard{Cluster: cluster, Type: s.Type, ID: o.Shard}].after(o.Position, 1) {
				s.Lag = max(s.Lag, time.Since(e.Time))
			}
		}
		all = append(all, s)
	}
	sorting.Func(all, func(a, b driver.ProjectionState) int { return cmp.Compare(a.Name, b.Name) })
	return all, ended(ctx)
}

// ReadEvents implements [driver.Projections].
func (m *Memory) ReadEvents(ctx context.Context, r driver.TypeID, after []driver.Offset, limit int) ([][]driver.ShardEvent, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	pages, size := make([][]driver.ShardEvent, len(after)), 0
	for i, o := range after {
		for _, e := range m.journal.logs[r.Shard(o.Shard)].after(o.Position, max(limit, 0)) {
			if size < driver.PageBytes {
				e.Record = cloneRecord(e.Record)
				pages[i], size, limit = append(pages[i], e), size+len(e.Data), limit-1
			}
		}
	}
	return pages, ended(ctx)
}

// EventTimes implements [driver.Witness].
func (m *Memory) EventTimes(ctx context.Context, r driver.TypeID, at []driver.Offset) ([]driver.EventTime, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	times := make([]driver.EventTime, len(at))
	for i, o := range at {
		times[i] = m.journal.eventTime(r.Shard(o.Shard), o.Position)
	}
	return times, ended(ctx)
}

func (j memoryJournal) eventTime(s driver.Shard, position int64) driver.EventTime {
	log := j.logs[s]
	if e := log.after(position-1, 1); len(e) > 0 && e[0].Position == position {
		return driver.EventTime(e[0].Time.UnixMicro())
	} else if position <= log.position {
		return driver.EventDeleted
	}
	return driver.EventUnwritten
}

// ReleaseEvents implements [driver.Projections].
func (m *Memory) ReleaseEvents(ctx context.Context, r driver.TypeID, limit int) (n int, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for s, log := range m.journal.logs {
		read := 0
		for typeOf(s) == r && read < min(limit-n, len(log.retained)) && !m.journal.unread(s, log.retained[read].Position) {
			read++
		}
		log.retained = slices.Delete(log.retained, 0, read)
		m.journal.logs[s], n = log, n+read
	}
	return n, ended(ctx)
}
