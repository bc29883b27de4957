package workflow

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/wire"
)

// This file decides what one page of a sweep does next. Times are Unix microseconds.

const (
	checkpointEvery = 5 * time.Second
	pageItems       = 10_000           // for each checkpoint, and each call of the source
	pageTime        = 30 * time.Second // from its first progress, if the page must be short
	quietPageTime   = time.Hour        // the same without progress, so that a long outage uses few steps

	// While new items can be taken, a retry waits so much longer, and retries get one part in retryShare of the slots.
	retryPatience = 30 * time.Second
	retryShare    = 10

	maxSweepErrors = 10
	maxErrorChars  = 300 // of the others
	maxItemBytes   = 64 << 10
	itemOverhead   = 48

	// These keep a checkpoint within one event.
	maxUnstoredBytes = entity.MaxTaskData / 2 // of new items
	maxChangedBytes  = entity.MaxTaskData / 4 // of the results of attempts
	maxRequests      = 1000

	// Items that have failed for good are kept up to half of these.
	maxKeptBytes = 24 << 20 // for all sweeps of a run
	maxKeptItems = 100_000  // for one
)

// A sweepPage is the state of a sweep during one attempt of a step.
type sweepPage struct {
	sweepState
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
	before                 map[int]storedItem // the stored form of each changed item; zero for a new one
	retried                []int
	taken, updates         int
	newBytes, changedBytes int
}

// newPage begins with the sweep's stored state or, if that is nil, with the results of the earlier pages.
func newPage(s *sweep, stored, results *sweepState, now int64) *sweepPage {
	p := &sweepPage{sweepState: *cmp.Or(stored, results), limit: s.limit, policy: s.policy, began: now}
	p.items, p.requests = maps.Clone(p.items), map[int]itemAction{}
	p.running, p.unsaved.before = map[int]int64{}, map[int]storedItem{}
	for number, item := range p.items {
		if !item.GaveUp {
			p.waiting = append(p.waiting, number)
		}
		if stored == nil {
			p.addNew(item)
		}
	}
	slices.SortFunc(p.waiting, func(a, b int) int { return cmp.Or(cmp.Compare(p.items[a].Due, p.items[b].Due), a-b) })
	return p
}

func (p *sweepPage) hasSlot() bool { return !p.closed && len(p.running) < p.limit }

// full reports whether the sweep must finish items before it takes more.
func (p *sweepPage) full() bool {
	overLimit := p.bytes+p.others >= maxKeptBytes || len(p.items) >= maxKeptItems
	return overLimit && p.bytes-p.gaveUpBytes >= maxUnstoredBytes
}

func (p *sweepPage) readsSource() bool { return !p.Exhausted && !p.full() }

func (p *sweepPage) wantsItem() bool {
	return p.hasSlot() && p.readsSource() && p.unsaved.newBytes < maxUnstoredBytes
}

func (p *sweepPage) over() bool {
	return len(p.running) == 0 && (p.closed || len(p.waiting) == 0 && !p.readsSource())
}

// overtime reports whether a page that must be short should close.
func (p *sweepPage) overtime(now int64) bool {
	if p.progressed == 0 {
		return now >= p.began+quietPageTime.Microseconds()
	}
	return now >= p.progressed+pageTime.Microseconds()
}

// nextStart returns when the first waiting item may start, or 0 if that does not depend on the time.
func (p *sweepPage) nextStart() int64 {
	if !p.hasSlot() || len(p.waiting) == 0 {
		return 0
	}
	switch item := p.items[p.waiting[0]]; {
	case item.Failures == 0 || !p.readsSource():
		return max(item.Due, p.began)
	case p.retries*retryShare >= p.limit:
		return 0
	default:
		return max(item.Due+retryPatience.Microseconds(), p.began+p.retryTime*retryShare/int64(p.limit))
	}
}

// advance returns the waiting items to start now.
func (p *sweepPage) advance(now int64) (due []storedItem) {
	for at := p.nextStart(); at != 0 && at <= now; at = p.nextStart() {
		item := p.items[p.waiting[0]]
		due, p.waiting = append(due, item), p.waiting[1:]
		p.running[item.Number] = now
		p.retries += min(item.Failures, 1)
	}
	return due
}

// take adds the source's next item, as running.
func (p *sweepPage) take(data []byte, resumed bool, now int64) storedItem {
	if resumed {
		p.First = digest(data)
	}
	p.Taken++
	p.unsaved.taken++
	p.After, p.progressed = data, cmp.Or(p.progressed, now)
	item := storedItem{Number: p.Taken, Data: data}
	p.put(item)
	p.addNew(item)
	p.running[item.Number] = now
	return item
}

func (p *sweepPage) addNew(item storedItem) {
	p.unsaved.before[item.Number] = storedItem{}
	p.unsaved.newBytes += len(item.Data) + itemOverhead
}

// release frees the slot of an item, which is given as it was started. It returns the item as it is now.
func (p *sweepPage) release(started storedItem, now int64) storedItem {
	if started.Failures > 0 {
		p.retries--
		p.retryTime += now - p.running[started.Number]
	}
	delete(p.running, started.Number)
	return p.items[started.Number]
}

func (p *sweepPage) update(item storedItem) {
	if _, changed := p.unsaved.before[item.Number]; !changed {
		p.unsaved.before[item.Number] = p.items[item.Number]
	}
	p.unsaved.updates++
	p.unsaved.changedBytes += len(item.Error) + itemOverhead
	p.put(item)
}

// finish forgets an item, and adds it to one of the counts.
func (p *sweepPage) finish(item storedItem, count *int, now int64) {
	*count++
	p.progressed = cmp.Or(p.progressed, now)
	p.remove(item.Number)
	delete(p.requests, item.Number)
	if before, changed := p.unsaved.before[item.Number]; changed && before.Number == 0 {
		delete(p.unsaved.before, item.Number)
		p.unsaved.newBytes -= len(item.Data) + itemOverhead
		return
	}
	p.unsaved.before[item.Number] = item
	p.unsaved.changedBytes += itemOverhead
}

func (p *sweepPage) requeue(item storedItem) {
	at := sort.Search(len(p.waiting), func(i int) bool { return p.items[p.waiting[i]].Due > item.Due })
	p.waiting = slices.Insert(p.waiting, at, item.Number)
}

// fail retries or gives up an item whose attempt has failed. jitter is from 0 to 1.
func (p *sweepPage) fail(item storedItem, err error, now int64, jitter float64) (delay time.Duration, retry bool) {
	item.Failures++
	item.Error = encodeItemError(err)
	delay, retry = retryDelay(p.policy, item.Failures, time.Duration(now-item.Began)*time.Microsecond, jitter, err)
	if retry {
		item.Due = now + delay.Microseconds()
		p.update(item)
		p.requeue(item)
	} else {
		p.giveUp(item, err, now)
	}
	return delay, retry
}

func (p *sweepPage) giveUp(item storedItem, err error, now int64) {
	first := p.Failed < maxSweepErrors
	if first {
		item.Error = wire.AppendError(nil, err)
	}
	hasRoom := first || p.gaveUpBytes+p.others < maxKeptBytes/2 && p.gaveUp < maxKeptItems/2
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
func (p *sweepPage) setAside(item storedItem, err error) {
	item.Error, item.Due = encodeItemError(err), 0
	p.update(item)
	if p.panic == nil {
		p.panic = err
	}
}

func encodeItemError(err error) []byte {
	return wire.AppendError(nil, fmt.Errorf("%.*w", maxErrorChars, err))
}

// retryDelay decides whether and when a step or an item is attempted again.
func retryDelay(policy work.Policy, failures int, elapsed time.Duration, jitter float64, err error) (delay time.Duration, retry bool) {
	delay, retry = policy.Retry(failures, elapsed, jitter)
	if codecwait.Is(err) { // the attempt could not help it
		delay, retry = policy.Delay(failures, jitter), true
	}
	return cmp.Or(work.DelayOf(err), delay), retry && !entity.IsPermanent(err)
}

// carryOut retries and skips items. A running one is skipped once its attempt has failed.
func (p *sweepPage) carryOut(requests map[int]itemAction, now int64) {
	p.waiting = slices.DeleteFunc(p.waiting, func(number int) bool { return requests[number] != 0 })
	for _, number := range slices.Sorted(maps.Keys(requests)) {
		item := p.items[number]
		_, runs := p.running[number]
		if item.GaveUp {
			p.Failed--
			p.progressed = cmp.Or(p.progressed, now)
		}
		switch {
		case requests[number] == retryItem:
			item.Failures, item.Due, item.GaveUp = 0, 0, false
			p.update(item)
			p.unsaved.retried = append(p.unsaved.retried, number)
			if !runs {
				p.requeue(item)
			}
		case runs:
			p.requests[number] = skipItem
		default:
			p.finish(item, &p.Skipped, now)
		}
	}
}

// stop closes the page. problem is an interruption, an error of the source, or nil.
func (p *sweepPage) stop(problem error) {
	p.closed = true
	if p.problem == nil {
		p.problem = problem
	}
}

func (p *sweepPage) changed() bool { return len(p.unsaved.before) > 0 || p.unsaved.taken > 0 }

// mustSave reports whether the next checkpoint cannot wait for its time.
func (p *sweepPage) mustSave() bool {
	u := &p.unsaved
	crowded := u.newBytes >= maxUnstoredBytes && u.updates > len(p.running)/2 // by items that have failed
	return crowded || u.changedBytes >= maxChangedBytes || u.taken >= pageItems
}

// takeChanges returns the next checkpoint.
func (p *sweepPage) takeChanges() sweepChange {
	c, u := p.checkpoint, p.unsaved
	for _, number := range slices.Sorted(maps.Keys(u.before)) {
		item, kept := p.items[number]
		if !kept {
			c.Finished = append(c.Finished, number)
			continue
		}
		c.Open = append(c.Open, item.without(u.before[number]))
	}
	p.unsaved = unsaved{before: map[int]storedItem{}}
	p.Serial++
	return sweepChange{Checkpoint: &c, Mark: p.sweepMark, Retried: u.retried}
}

// without leaves out what is stored already.
func (i storedItem) without(stored storedItem) storedItem {
	if stored.Number != 0 {
		i.Data, i.Identity = nil, nil
	}
	if stored.Began == i.Began {
		i.Began = 0
	}
	if bytes.Equal(stored.Error, i.Error) {
		i.Error = nil
	}
	return i
}

// result keeps a page's progress in spite of a problem. If that lasts, the next page fails with it.
func (p *sweepPage) result(earlier *sweepState) (*checkpoint, error) {
	if !p.closed && !p.complete() {
		p.stop(p.panic) // only such items are left
	}
	if p.problem != nil && p.progressed == 0 {
		return nil, p.problem
	}
	c := &checkpoint{Taken: p.Taken, Succeeded: p.Succeeded, Failed: p.Failed, Paused: p.paused, Finished: slices.Sorted(maps.Keys(earlier.items))}
	if p.complete() {
		c.Exhausted, c.Errors = true, p.firstErrors()
	} else if p.Serial == 0 { // only the results have the position
		c.First, c.After = p.First, p.After
	}
	return c, nil
}
