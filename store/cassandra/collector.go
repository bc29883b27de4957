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

var defaultWaits = collectorWaits{laneLease + laneLease/10, time.Minute, 24 * time.Hour}

// A collector keeps tombstones out of scans. It replaces the lanes that have many, after it has moved their
// live hints. Compaction cannot be relied on for that: it does not merge repaired files with others.
//
// Every step is safe to repeat, and on several nodes at once. A lease for each class only saves work.
type collector struct {
	lanes *lanes
	hints *hints
	mover mover
	name  string
	waits collectorWaits
}

func newCollector(m mover) *collector {
	x := m.entities.hints
	return &collector{lanes: x.lanes, hints: x, mover: m, name: rand.Text(), waits: defaultWaits}
}

// run gives each class that this process uses a goroutine, so that a long drain delays no other class.
func (c *collector) run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	wakeups := map[class]chan struct{}{}
	for ; ctx.Err() == nil; wake.Sleep(ctx, collectEvery) {
		for _, used := range c.lanes.usage.used() {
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
	class class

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
			c.lanes.usage.touch(c.class)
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
	tasks := plan(v, planning{c.waits, c.lanes.capacity, recount, now})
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
func (c *classCollector) report(ctx context.Context) (*laneView, error) {
	ctx, cancel := context.WithTimeout(ctx, collectTimeout)
	defer cancel()
	v, err := c.lanes.recent(ctx, c.class, time.Now())
	if err != nil {
		return nil, err
	}
	used := byGeneration(&v.directory, c.lanes.usage.take(c.class))
	for first, u := range used {
		used[first] = u.rounded(min(usageStep, c.lanes.capacity))
	}
	maps.DeleteFunc(used, func(_ int, u laneUsage) bool { return u == laneUsage{} })
	if len(used) == 0 {
		return v, nil
	}
	_, err = c.lanes.change(ctx, c.class, func(d *directory) error {
		for first, u := range used {
			if g := d.find(first); g != nil {
				g.Added, g.Deleted = g.Added+u.added, g.Deleted+u.deleted
			}
		}
		return nil
	})
	if err != nil {
		for first, u := range used { // counting twice only makes a generation close early
			c.lanes.usage.note(lane{c.class, first}, u)
		}
		return nil, err
	}
	return c.lanes.refresh(ctx, c.class)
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
	err := updateAt(ctx, c.leasePartition(), func(h *leaseHeader, now time.Time) error {
		held = h.Owner == c.name || !now.Before(h.Until)
		if !held {
			return errUnchanged
		}
		*h = leaseHeader{Owner: c.name, Until: now.Add(collectorLease)}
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
	_, _ = update(ctx, c.leasePartition(), func(h *leaseHeader) ([]statement, error) {
		if h.Owner != c.name {
			return nil, errUnchanged
		}
		*h = leaseHeader{}
		return nil, nil
	})
}

func (c *classCollector) leasePartition() partition {
	p := c.class.partition(c.lanes.db)
	p.kind = "collector"
	return p
}

func (c *classCollector) do(ctx context.Context, v *laneView, t task) (err error) {
	if t.action == auditHints {
		return c.audit(ctx, v)
	}
	var moved bool
	if t.action == drainLanes || t.action == raiseFloor {
		moved, err = c.drain(ctx, v.sources(t.lanes), t.before)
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
		return c.advance(ctx, t, stageFull)
	case closeFixed:
		return c.advance(ctx, t, stageDraining)
	case countLanes:
		return c.count(ctx, v, t)
	case drainLanes:
		if moved {
			return c.advance(ctx, t, stageRetired)
		}
		return c.erase(ctx, t)
	case eraseLanes:
		return c.erase(ctx, t)
	case raiseBarrier:
		return c.raiseBarrier(ctx)
	case raiseFloor:
		_, err = c.lanes.change(ctx, c.class, func(d *directory) error {
			d.Floor = max(d.Floor, t.before)
			return nil
		})
	}
	return err
}

func (c *classCollector) advance(ctx context.Context, t task, to stage) error {
	if t.lanes[0] < firstLane {
		return c.lanes.advanceFixed(ctx, c.class, t.lanes, to)
	}
	return c.lanes.advance(ctx, c.class, t.lanes[0], to)
}

// count starts to drain a generation if it is worn. It stops reading once it is clear that it is not.
func (c *classCollector) count(ctx context.Context, v *laneView, t task) error {
	g, live := v.find(t.lanes[0]), 0
	err := c.hints.scanLanes(ctx, v.sources(t.lanes), dueBefore(endOfTime), min(g.wornAt(c.class)+1, 5000), func(found []hint) (bool, error) {
		live += len(found)
		return live <= g.wornAt(c.class), nil
	})
	switch {
	case err != nil:
		return err
	case live <= g.wornAt(c.class):
		return c.advance(ctx, t, stageDraining)
	}
	_, err = c.lanes.change(ctx, c.class, func(d *directory) error {
		current := d.find(g.First)
		if current == nil || g.Deleted == 0 {
			return errUnchanged
		}
		current.Deleted = max(current.Deleted-g.Deleted, 0)
		return nil
	})
	return err
}

// drain moves the live hints that are due before a time to open lanes, and reports whether there were any.
// After an error it goes on with the other hints.
func (c *classCollector) drain(ctx context.Context, from []laneSource, before int64) (moved bool, err error) {
	var failure error
	err = c.scanLeased(ctx, from, before, movePage, func(ctx context.Context, found []hint) {
		moved, failure = true, cmp.Or(c.mover.moveAll(ctx, found), failure)
	})
	return moved, cmp.Or(err, failure)
}

// scanLeased visits each page of the hints that are due before a time, with a timeout for each page.
// It fails if this process loses the lease.
func (c *classCollector) scanLeased(ctx context.Context, from []laneSource, before int64, size int, visit func(context.Context, []hint)) error {
	return c.hints.scanLanes(ctx, from, dueBefore(before), size, func(found []hint) (bool, error) {
		leased, err := c.lease(ctx)
		if !leased {
			return false, cmp.Or(err, errChanged)
		}
		ctx, cancel := context.WithTimeout(ctx, collectTimeout)
		defer cancel()
		visit(ctx, found)
		return true, nil
	})
}

// audit settles the false hints of an index that no reader passes. After a crash they can hold the keys of deleted
// entities. An entity that cannot be read is left to the next audit.
func (c *classCollector) audit(ctx context.Context, v *laneView) error {
	err := c.scanLeased(ctx, v.readable(), endOfTime, indexPage, func(ctx context.Context, found []hint) {
		_, _ = c.mover.settler.confirmEntries(ctx, found)
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, collectTimeout)
	defer cancel()
	_, err = c.lanes.change(ctx, c.class, func(d *directory) error {
		d.Audited = time.Now().UnixMicro()
		return nil
	})
	return err
}

// erase deletes what is left in some lanes. In those of a generation it deletes rows: a restore of running servers
// can bring an older directory back, and the tombstone of a whole lane would then hide new hints.
func (c *classCollector) erase(ctx context.Context, t task) error {
	var fixed []plainWrite
	var others []laneSource
	for _, n := range t.lanes {
		if l := (lane{c.class, n}); l.fixed() {
			fixed = append(fixed, plain(3, `DELETE FROM `+l.table(c.lanes.db)+inLane, l.args()...))
		} else {
			others = append(others, laneSource{lane: l})
		}
	}
	err := c.hints.scanLanes(ctx, others, dueBefore(endOfTime), driver.MaxPage, func(found []hint) (bool, error) {
		c.hints.remove(ctx, keysOf(found)...)
		return true, nil
	})
	if err := cmp.Or(err, writePlain(ctx, c.lanes.db, fixed...)); err != nil {
		return err
	}
	return c.advance(ctx, t, stageErased)
}

// raiseBarrier stays behind the server's clock, so that most timers before the barrier are already handled.
func (c *classCollector) raiseBarrier(ctx context.Context) error {
	now, err := c.lanes.db.now(ctx)
	if err != nil {
		return err
	}
	_, err = c.lanes.change(ctx, c.class, func(d *directory) error {
		d.Barrier = max(d.Barrier+1, now.Add(-floorEvery).UnixMicro())
		return nil
	})
	return err
}
