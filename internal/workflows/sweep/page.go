package sweep

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/workflows/planner"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/wire"
)

// This file decides which items a page starts, retries and gives up, and what its next checkpoint
// has. It does no I/O, and takes the time and the jitter as arguments. Only the runner's goroutine
// uses a page.

const (
	pageItems     = 10_000           // for each checkpoint, and each call of the source
	pageTime      = 30 * time.Second // from its first progress, if the page must be short
	quietPageTime = time.Hour        // the same without progress, so that a long outage uses few steps

	// While new items can be taken, a retry waits so much longer, and retries get one part in retryShare of the slots.
	retryPatience = 30 * time.Second
	retryShare    = 10

	maxErrorChars = 300 // of an item's error, unless Sweep returns that
	maxItemBytes  = 64 << 10

	// This keeps a checkpoint within one event.
	maxChangedBytes = entity.MaxTaskData / 4 // of the results of attempts

	// Items that have failed for good are kept up to half of these.
	maxKeptBytes = 24 << 20 // for all sweeps of a run
	maxKeptItems = 100_000  // for one
)

// A page is the state of a sweep during one attempt of a step.
type page struct {
	runlog.SweepState
	limit  int
	policy work.Policy
	others int // the bytes of the run's other sweeps

	waiting   []int         // by Due
	running   map[int]int64 // since when
	retries   int           // among those
	retryTime int64         // that retries have held a slot
	panic     error         // the first; such an item is neither waiting nor running
	unsaved   unsaved

	began, progressed int64 // the latter is when it has first taken or finished an item, or 0
	closed            bool  // it starts no more attempts
	paused            bool  // it has closed because its limit is paused, and other runs wait
	problem           error
}

// unsaved is what has happened since the last checkpoint.
type unsaved struct {
	before                 map[int]runlog.StoredItem // the stored form of each changed item; zero for a new one
	retried                []int
	taken, updates         int
	newBytes, changedBytes int
}

// newPage begins with the sweep's stored state or, if that is nil, with the results of the earlier pages.
func newPage(s *Sweep, stored, results *runlog.SweepState, now int64) *page {
	p := &page{SweepState: *cmp.Or(stored, results), limit: s.Limit, policy: s.policy, began: now}
	p.Items, p.Requests = maps.Clone(p.Items), map[int]runlog.ItemAction{}
	p.running, p.unsaved.before = map[int]int64{}, map[int]runlog.StoredItem{}
	for number, item := range p.Items {
		if !item.GaveUp {
			p.waiting = append(p.waiting, number)
		}
		if stored == nil {
			p.addNew(item)
		}
	}
	sorting.Func(p.waiting, func(a, b int) int { return cmp.Or(cmp.Compare(p.Items[a].Due, p.Items[b].Due), a-b) })
	return p
}

func (p *page) hasSlot() bool { return !p.closed && len(p.running) < p.limit }

// full reports whether the sweep must finish items before it takes more.
func (p *page) full() bool {
	overLimit := p.Bytes+p.others >= maxKeptBytes || len(p.Items) >= maxKeptItems
	return overLimit && p.Bytes-p.GaveUpBytes >= runlog.MaxUnstoredBytes
}

func (p *page) readsSource() bool { return !p.Exhausted && !p.full() }

func (p *page) wantsItem() bool {
	return p.hasSlot() && p.readsSource() && p.unsaved.newBytes < runlog.MaxUnstoredBytes
}

func (p *page) over() bool {
	return len(p.running) == 0 && (p.closed || len(p.waiting) == 0 && !p.readsSource())
}

// overtime reports whether a page that must be short should close.
func (p *page) overtime(now int64) bool {
	if p.progressed == 0 {
		return now >= p.began+quietPageTime.Microseconds()
	}
	return now >= p.progressed+pageTime.Microseconds()
}

// nextStart returns when the first waiting item may start, or 0 if that does not depend on the time.
func (p *page) nextStart() int64 {
	if !p.hasSlot() || len(p.waiting) == 0 {
		return 0
	}
	switch item := p.Items[p.waiting[0]]; {
	case item.Failures == 0 || !p.readsSource():
		return max(item.Due, p.began)
	case p.retries*retryShare >= p.limit:
		return 0
	default:
		return max(item.Due+retryPatience.Microseconds(), p.began+p.retryTime*retryShare/int64(p.limit))
	}
}

// advance returns the waiting items to start now.
func (p *page) advance(now int64) (due []runlog.StoredItem) {
	for at := p.nextStart(); at != 0 && at <= now; at = p.nextStart() {
		item := p.Items[p.waiting[0]]
		due, p.waiting = append(due, item), p.waiting[1:]
		p.running[item.Number] = now
		p.retries += min(item.Failures, 1)
	}
	return due
}

// take adds the source's next item, as running.
func (p *page) take(data []byte, resumed bool, now int64) runlog.StoredItem {
	if resumed {
		p.First = runlog.Digest(data)
	}
	p.Taken++
	p.unsaved.taken++
	p.After, p.progressed = data, cmp.Or(p.progressed, now)
	item := runlog.StoredItem{Number: p.Taken, Data: data}
	p.Put(item)
	p.addNew(item)
	p.running[item.Number] = now
	return item
}

func (p *page) addNew(item runlog.StoredItem) {
	p.unsaved.before[item.Number] = runlog.StoredItem{}
	p.unsaved.newBytes += len(item.Data) + runlog.ItemOverhead
}

// release frees the slot of an item, which is given as it was started. It returns the item as it is now.
func (p *page) release(started runlog.StoredItem, now int64) runlog.StoredItem {
	if started.Failures > 0 {
		p.retries--
		p.retryTime += now - p.running[started.Number]
	}
	delete(p.running, started.Number)
	return p.Items[started.Number]
}

func (p *page) update(item runlog.StoredItem) {
	if _, changed := p.unsaved.before[item.Number]; !changed {
		p.unsaved.before[item.Number] = p.Items[item.Number]
	}
	p.unsaved.updates++
	p.unsaved.changedBytes += len(item.Error) + runlog.ItemOverhead
	p.Put(item)
}

// finish forgets an item, and adds it to one of the counts.
func (p *page) finish(item runlog.StoredItem, count *int, now int64) {
	*count++
	p.progressed = cmp.Or(p.progressed, now)
	p.Remove(item.Number)
	delete(p.Requests, item.Number)
	if before, changed := p.unsaved.before[item.Number]; changed && before.Number == 0 {
		delete(p.unsaved.before, item.Number)
		p.unsaved.newBytes -= len(item.Data) + runlog.ItemOverhead
		return
	}
	p.unsaved.before[item.Number] = item
	p.unsaved.changedBytes += runlog.ItemOverhead
}

func (p *page) requeue(item runlog.StoredItem) {
	at := sort.Search(len(p.waiting), func(i int) bool { return p.Items[p.waiting[i]].Due > item.Due })
	p.waiting = slices.Insert(p.waiting, at, item.Number)
}

// fail retries or gives up an item whose attempt has failed. jitter is from 0 to 1.
func (p *page) fail(item runlog.StoredItem, err error, now int64, jitter float64) (delay time.Duration, retry bool) {
	item.Failures++
	item.Error = encodeItemError(err)
	delay, retry = planner.RetryDelay(p.policy, item.Failures, time.Duration(now-item.Began)*time.Microsecond, jitter, err)
	if retry {
		item.Due = now + delay.Microseconds()
		p.update(item)
		p.requeue(item)
	} else {
		p.giveUp(item, err, now)
	}
	return delay, retry
}

func (p *page) giveUp(item runlog.StoredItem, err error, now int64) {
	first := p.Failed < runlog.MaxSweepErrors
	if first {
		item.Error = wire.AppendError(nil, err)
	}
	hasRoom := first || p.GaveUpBytes+p.others < maxKeptBytes/2 && p.GaveUp < maxKeptItems/2
	if !hasRoom {
		p.finish(item, &p.Failed, now)
		return
	}
	item.GaveUp, item.Due = true, 0
	p.update(item)
	p.Failed++
	p.progressed = cmp.Or(p.progressed, now)
}

// setAside keeps an item that has panicked for the next page, which may have other code.
func (p *page) setAside(item runlog.StoredItem, err error) {
	item.Error, item.Due = encodeItemError(err), 0
	p.update(item)
	p.panic = cmp.Or(p.panic, err)
}

func encodeItemError(err error) []byte {
	return wire.AppendError(nil, fmt.Errorf("%.*w", maxErrorChars, err))
}

// carryOut retries and skips items. A running one is skipped once its attempt has failed.
func (p *page) carryOut(requests map[int]runlog.ItemAction, now int64) {
	p.waiting = slices.DeleteFunc(p.waiting, func(number int) bool { return requests[number] != 0 })
	for _, number := range sorting.Keys(requests) {
		item := p.Items[number]
		_, runs := p.running[number]
		if item.GaveUp {
			p.Failed--
			p.progressed = cmp.Or(p.progressed, now)
		}
		switch {
		case requests[number] == runlog.RetryItem:
			item.Failures, item.Due, item.GaveUp = 0, 0, false
			p.update(item)
			p.unsaved.retried = append(p.unsaved.retried, number)
			if !runs {
				p.requeue(item)
			}
		case runs:
			p.Requests[number] = runlog.SkipItem
		default:
			p.finish(item, &p.Skipped, now)
		}
	}
}

// stop closes the page. problem is an interruption, an error of the source, or nil.
func (p *page) stop(problem error) {
	p.closed = true
	p.problem = cmp.Or(p.problem, problem)
}

func (p *page) changed() bool { return len(p.unsaved.before) > 0 || p.unsaved.taken > 0 }

// mustSave reports whether the next checkpoint cannot wait for its time.
func (p *page) mustSave() bool {
	u := &p.unsaved
	crowded := u.newBytes >= runlog.MaxUnstoredBytes && u.updates > len(p.running)/2 // by items that have failed
	return crowded || u.changedBytes >= maxChangedBytes || u.taken >= pageItems
}

// takeChanges returns the next checkpoint.
func (p *page) takeChanges() runlog.SweepChange {
	c, u := p.Checkpoint, p.unsaved
	for _, number := range sorting.Keys(u.before) {
		item, kept := p.Items[number]
		if !kept {
			c.Finished = append(c.Finished, number)
			continue
		}
		c.Open = append(c.Open, item.Without(u.before[number]))
	}
	p.unsaved = unsaved{before: map[int]runlog.StoredItem{}}
	p.Serial++
	return runlog.SweepChange{Checkpoint: &c, Mark: p.SweepMark, Retried: u.retried}
}

// result keeps a page's progress in spite of a problem. If that lasts, the next page fails with it.
func (p *page) result(earlier *runlog.SweepState) (*runlog.Checkpoint, error) {
	if !p.closed && !p.Complete() {
		p.stop(p.panic) // only such items are left
	}
	if p.problem != nil && p.progressed == 0 {
		return nil, p.problem
	}
	c := &runlog.Checkpoint{Taken: p.Taken, Succeeded: p.Succeeded, Failed: p.Failed, Paused: p.paused, Finished: sorting.Keys(earlier.Items)}
	if p.Complete() {
		c.Exhausted, c.Errors = true, p.FirstErrors()
	} else if p.Serial == 0 { // only the results have the position
		c.First, c.After = p.First, p.After
	}
	return c, nil
}
