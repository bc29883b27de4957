package cassandra

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store/cassandra/internal/coordination"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	collectEvery   = 500 * time.Millisecond
	collectTimeout = time.Minute // of each step
	collectorLease = 15 * time.Second
	releaseTimeout = 500 * time.Millisecond
	maxPassPause   = time.Minute

	// Counts also follow the time, because not every deletion is reported: a process may crash first.
	firstRecount = 10 * time.Second
	lastRecount  = time.Hour

	floorEvery = 10 * time.Second
)

// collectorWaits are the times that lanes stay in a stage.
type collectorWaits struct {
	draining time.Duration // until every writer has seen the stage, or will check again
	retired  time.Duration // until the scans that have listed the lane have ended
	audit    time.Duration // between two audits
}

var defaultWaits = collectorWaits{hint.LaneLease + hint.LaneLease/10, time.Minute, 24 * time.Hour}

// A collector keeps tombstones out of scans. It replaces the lanes that have many, after it has moved their
// live hints. Compaction cannot be relied on for that: it does not merge repaired files with others.
//
// Every step is safe to repeat, and on several nodes at once. A lease for each class only saves work.
type collector struct {
	lanes *hint.Lanes
	hints *hint.Table
	mover mover
	name  string
	waits collectorWaits
}

func newCollector(m mover) *collector {
	x := m.entities.hints
	return &collector{lanes: x.Lanes, hints: x, mover: m, name: rand.Text(), waits: defaultWaits}
}

// run gives each class that this process uses a goroutine, so that a long drain delays no other class.
func (c *collector) run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	wakeups := map[hint.Class]chan struct{}{}
	for ; ctx.Err() == nil; wake.Sleep(ctx, collectEvery) {
		for _, used := range c.lanes.Usage.Used() {
			if wakeups[used] == nil {
				wakeup := make(chan struct{}, 1)
				wakeups[used] = wakeup
				one := &classCollector{collector: c, class: used, recountAfter: firstRecount, counted: time.Now()}
				running.Go(func() { one.run(ctx, wakeup) })
			}
			wake.Signal(wakeups[used])
		}
	}
}

// A classCollector is the collector's goroutine for one class.
type classCollector struct {
	*collector
	class hint.Class

	seen         map[milestone]time.Time // when this process first saw each
	counted      time.Time
	recountAfter time.Duration
	leasedUntil  time.Time
}

func (c *classCollector) run(ctx context.Context, wakeup <-chan struct{}) {
	defer c.release(ctx)
	for {
		if woken := wake.Await(ctx, wakeup); !woken {
			return
		}
		began := time.Now()
		unfinished, err := c.pass(ctx)
		if unfinished || err != nil {
			c.lanes.Usage.Touch(c.class)
		}
		if err != nil { // the next pass starts over
			wake.Sleep(ctx, min(4*time.Since(began)+time.Second, maxPassPause))
		}
	}
}

// pass does the tasks that are due, and reports whether some are left.
func (c *classCollector) pass(ctx context.Context) (unfinished bool, err error) {
	v, err := c.report(ctx)
	if err != nil {
		return true, err
	}
	now := time.Now()
	recount := now.Sub(c.counted) >= c.recountAfter
	if recount {
		c.counted, c.recountAfter = now, timing.Double(c.recountAfter, lastRecount)
	}
	tasks := plan(v, planning{c.waits, c.lanes.Capacity, recount, now})
	c.seen = firstSeen(c.seen, tasks, now)
	for _, t := range tasks {
		unfinished = unfinished || t.action != raiseBarrier
		if now.Sub(c.seen[t.milestone]) < t.wait {
			continue
		}
		leased, failed := c.lease(ctx)
		if !leased {
			return true, failed
		}
		err = cmp.Or(err, c.do(ctx, v, t))
	}
	return unfinished, err
}

// report adds this process's usage to the directory, and returns a recent view.
func (c *classCollector) report(ctx context.Context) (*hint.View, error) {
	ctx, cancel := context.WithTimeout(ctx, collectTimeout)
	defer cancel()
	v, err := c.lanes.Recent(ctx, c.class, time.Now())
	if err != nil {
		return nil, err
	}
	used := byGeneration(&v.Directory, c.lanes.Usage.Take(c.class))
	for first, u := range used {
		used[first] = u.Rounded(min(hint.UsageStep, c.lanes.Capacity))
	}
	maps.DeleteFunc(used, func(_ int, u hint.LaneUsage) bool { return u == hint.LaneUsage{} })
	if len(used) == 0 {
		return v, nil
	}
	_, err = c.lanes.Change(ctx, c.class, func(d *hint.Directory) error {
		for first, u := range used {
			if g := d.Find(first); g != nil {
				g.Added, g.Deleted = g.Added+u.Added, g.Deleted+u.Deleted
			}
		}
		return nil
	})
	if err != nil {
		for first, u := range used { // counting twice only makes a generation close early
			c.lanes.Usage.Note(hint.Lane{Class: c.class, Number: first}, u)
		}
		return nil, err
	}
	return c.lanes.Refresh(ctx, c.class)
}

// lease acquires or renews the class's lease, and reports whether this process has it.
func (c *classCollector) lease(ctx context.Context) (bool, error) {
	began := time.Now()
	if c.leasedUntil.Sub(began) > collectorLease/2 {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, collectTimeout)
	defer cancel()
	var held bool
	err := cql.UpdateAt(ctx, c.leasePartition(), func(h *coordination.LeaseHeader, now time.Time) error {
		held = h.Owner == c.name || !now.Before(h.Until)
		if !held {
			return cql.ErrUnchanged
		}
		*h = coordination.LeaseHeader{Owner: c.name, Until: now.Add(collectorLease)}
		return nil
	})
	if !held || err != nil {
		return false, err
	}
	c.leasedUntil = began.Add(collectorLease)
	return true, nil
}

// release lets another process continue at once. If it fails, the lease expires.
func (c *classCollector) release(ctx context.Context) {
	if time.Now().After(c.leasedUntil) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	_, _ = cql.Update(ctx, c.leasePartition(), func(h *coordination.LeaseHeader) ([]cql.Statement, error) {
		if h.Owner != c.name {
			return nil, cql.ErrUnchanged
		}
		*h = coordination.LeaseHeader{}
		return nil, nil
	})
}

func (c *classCollector) leasePartition() cql.Partition {
	p := c.class.Partition(c.lanes.DB)
	p.Kind = "collector"
	return p
}

func (c *classCollector) do(ctx context.Context, v *hint.View, t task) (err error) {
	if t.action == auditHints {
		return c.audit(ctx, v)
	}
	var moved bool
	if t.action == drainLanes || t.action == raiseFloor {
		moved, err = c.drain(ctx, v.Sources(t.lanes), t.before)
		if err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, collectTimeout)
	defer cancel()
	switch t.action {
	case auditHints: // done above, without the timeout
		return nil
	case closeFull:
		return c.advance(ctx, t, hint.StageFull)
	case closeFixed:
		return c.advance(ctx, t, hint.StageDraining)
	case countLanes:
		return c.count(ctx, v, t)
	case drainLanes:
		if moved {
			return c.advance(ctx, t, hint.StageRetired)
		}
		return c.erase(ctx, t)
	case eraseLanes:
		return c.erase(ctx, t)
	case raiseBarrier:
		return c.raiseBarrier(ctx)
	case raiseFloor:
		_, err = c.lanes.Change(ctx, c.class, func(d *hint.Directory) error {
			d.Floor = max(d.Floor, t.before)
			return nil
		})
	}
	return err
}

func (c *classCollector) advance(ctx context.Context, t task, to hint.Stage) error {
	if t.lanes[0] < hint.FirstLane {
		return c.lanes.AdvanceFixed(ctx, c.class, t.lanes, to)
	}
	return c.lanes.Advance(ctx, c.class, t.lanes[0], to)
}

// count starts to drain a generation if it is worn. It stops reading once it is clear that it is not.
func (c *classCollector) count(ctx context.Context, v *hint.View, t task) error {
	g, live := v.Find(t.lanes[0]), 0
	err := c.hints.ScanLanes(ctx, v.Sources(t.lanes), hint.DueBefore(hint.EndOfTime), min(g.WornAt(c.class)+1, 5000), func(found []hint.Hint) (bool, error) {
		live += len(found)
		return live <= g.WornAt(c.class), nil
	})
	switch {
	case err != nil:
		return err
	case live <= g.WornAt(c.class):
		return c.advance(ctx, t, hint.StageDraining)
	}
	_, err = c.lanes.Change(ctx, c.class, func(d *hint.Directory) error {
		current := d.Find(g.First)
		if current == nil || g.Deleted == 0 {
			return cql.ErrUnchanged
		}
		current.Deleted = max(current.Deleted-g.Deleted, 0)
		return nil
	})
	return err
}

// drain moves the live hints that are due before a time to open lanes, and reports whether there were any.
// After an error it goes on with the other hints.
func (c *classCollector) drain(ctx context.Context, from []hint.Source, before int64) (moved bool, err error) {
	var failure error
	err = c.scanLeased(ctx, from, before, movePage, func(ctx context.Context, found []hint.Hint) {
		moved, failure = true, cmp.Or(c.mover.moveAll(ctx, found), failure)
	})
	return moved, cmp.Or(err, failure)
}

// scanLeased visits each page of the hints that are due before a time, with a timeout for each page.
// It fails if this process loses the lease.
func (c *classCollector) scanLeased(ctx context.Context, from []hint.Source, before int64, size int, visit func(context.Context, []hint.Hint)) error {
	return c.hints.ScanLanes(ctx, from, hint.DueBefore(before), size, func(found []hint.Hint) (bool, error) {
		leased, err := c.lease(ctx)
		if !leased {
			return false, cmp.Or(err, cql.ErrChanged)
		}
		ctx, cancel := context.WithTimeout(ctx, collectTimeout)
		defer cancel()
		visit(ctx, found)
		return true, nil
	})
}

// audit settles the false hints of an index that no reader passes. After a crash they can hold the keys of deleted
// entities. An entity that cannot be read is left to the next audit.
func (c *classCollector) audit(ctx context.Context, v *hint.View) error {
	err := c.scanLeased(ctx, v.Readable(), hint.EndOfTime, indexPage, func(ctx context.Context, found []hint.Hint) {
		_, _ = c.mover.settler.confirmEntries(ctx, found)
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, collectTimeout)
	defer cancel()
	_, err = c.lanes.Change(ctx, c.class, func(d *hint.Directory) error {
		d.Audited = time.Now().UnixMicro()
		return nil
	})
	return err
}

// erase deletes what is left in some lanes. In those of a generation it deletes rows: a restore of running servers
// can bring an older directory back, and the tombstone of a whole lane would then hide new hints.
func (c *classCollector) erase(ctx context.Context, t task) error {
	var fixed []cql.PlainWrite
	var others []hint.Source
	for _, n := range t.lanes {
		if l := (hint.Lane{Class: c.class, Number: n}); l.Fixed() {
			fixed = append(fixed, cql.Plain(3, `DELETE FROM `+l.Table(c.lanes.DB)+hint.InLane, l.Args()...))
		} else {
			others = append(others, hint.Source{Lane: l})
		}
	}
	err := c.hints.ScanLanes(ctx, others, hint.DueBefore(hint.EndOfTime), driver.MaxPage, func(found []hint.Hint) (bool, error) {
		c.hints.Remove(ctx, hint.KeysOf(found)...)
		return true, nil
	})
	if err := cmp.Or(err, cql.WritePlain(ctx, c.lanes.DB, fixed...)); err != nil {
		return err
	}
	return c.advance(ctx, t, hint.StageErased)
}

// raiseBarrier stays behind the server's clock, so that most timers before the barrier are already handled.
func (c *classCollector) raiseBarrier(ctx context.Context) error {
	now, err := c.lanes.DB.Now(ctx)
	if err != nil {
		return err
	}
	_, err = c.lanes.Change(ctx, c.class, func(d *hint.Directory) error {
		d.Barrier = max(d.Barrier+1, now.Add(-floorEvery).UnixMicro())
		return nil
	})
	return err
}
