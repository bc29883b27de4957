package engine

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/internal/basics/overload"
	"github.com/troupe-go/troupe/internal/basics/stack"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	maxAlone      = 8                     // more slow writes than this suggest a slow database, and share a batch
	releaseWithin = 20 * time.Millisecond // before a batch's callbacks get a goroutine each
	forgetSuspect = 10 * time.Minute
)

// See [committer.gather]. Beyond gatherUpTo writes, a transaction's own cost hardly matters.
const (
	gatherFrom = 4
	gatherUpTo = 64
	maxGather  = time.Millisecond
)

var (
	// errWithdrawn means that the entity stopped before its write was sent.
	errWithdrawn = errors.New("persist: stopped before the commit")
	errOrphaned  = fmt.Errorf("%w: the entity stopped during a commit", store.ErrUnknown)
)

// A committer routes the writes of one type. Most go to a shared writer. A write that fails there
// moves to the slow writer, and if it fails again, to the one that retries. Its entity keeps using
// the slow writer until one of its commits is quick. Transactions that the type initiates share
// other writers, except for those with such an entity, which go solo.
type committer struct {
	shared   []*writer
	slow     []*writer // several if the store commits each write on its own
	retrying *writer
	joint    []*writer   // of transactions; the first hands each full batch to an idle one of the others
	node     *nodeWriter // sends the batches of the first of those; may be nil
	solo     soloWriters
	patience patience
	intake   intake
	queue    *admission.StoreQueue

	mu       sync.Mutex
	suspects map[entityName]suspect
	orphans  map[string]int // by entity: commits in flight that nobody waits for
	watching bool
	width    width

	toStart, toWake []*writer // see unlock
}

// A suspect is an entity whose writes stay away from the shared writers.
type suspect struct {
	cause error
	at    time.Time
}

func newCommitter(j *Journal) *committer {
	c, group := &committer{queue: &j.Admission.Store, suspects: map[entityName]suspect{}, orphans: map[string]int{}}, rand.Text()
	numbers := j.optional.Witness != nil
	least, processors := 1, runtime.GOMAXPROCS(0)
	if !numbers { // the store's batches are no single transactions
		least = 2
	}
	if batch.IsSerial(j.db) || batch.IsPerEntity(j.db) {
		processors = 1
	}
	c.width, c.node = newWidth(least, processors), nodeWriterOf(j)
	c.shared = make([]*writer, c.width.most)
	for i := range c.shared {
		c.shared[i] = newWriter(j, c, fmt.Sprint(group, "/", i))
	}
	c.slow, c.retrying = []*writer{newWriter(j, c, group+"/slow")}, newWriter(j, c, group+"/retrying")
	for !numbers && len(c.slow) < maxAlone {
		c.slow = append(c.slow, newWriter(j, c, fmt.Sprint(group, "/slow", len(c.slow))))
	}
	c.solo = soloWriters{always: batch.IsPerEntity(j.db), group: group}
	for i := range min(c.width.most, processors) {
		c.joint = append(c.joint, newWriter(j, c, fmt.Sprint(group, "/transactions", i)))
	}
	return c
}

func (c *committer) writers() []*writer {
	return slices.Concat([]*writer{c.retrying}, c.joint, c.slow, c.solo.all, c.shared)
}

// idlestSlow returns the slow writer with the fewest commits. The caller holds the mutex.
func (c *committer) idlestSlow() *writer {
	return slices.MinFunc(c.slow, func(a, b *writer) int { return len(a.waiting) + len(a.flying) - len(b.waiting) - len(b.flying) })
}

// submit queues a commit. Only the caller that finds no other new commit waits for the mutex, and it routes
// all that have arrived by then.
func (c *committer) submit(one *commit) {
	one.since = time.Now()
	first := c.intake.push(one)
	if !first {
		return
	}
	c.mu.Lock()
	defer c.unlock()
	for one := range c.intake.drain {
		c.width.count(one.since)
		for w := range one.writes {
			one.cause = cmp.Or(one.cause, c.suspects[nameOf(w)].cause)
		}
		one.counted = one.cause == nil || !one.isTransaction() // many transactions may wait for one locked row
		if one.counted {
			c.queue.Add(1)
		}
		c.enqueue(c.writerFor(one), one)
	}
	c.spreadTransactions()
	if !c.watching {
		c.watching = true
		time.AfterFunc(stopPoll, c.watch)
	}
}

// writerFor chooses the writer of a new commit. The caller holds the mutex.
func (c *committer) writerFor(one *commit) *writer {
	switch {
	case one.isTransaction():
		return c.soloOr(c.joint[0], one.cause != nil)
	case one.cause != nil || one.large:
		return c.soloOr(c.idlestSlow(), false)
	}
	return c.soloOr(c.shared[c.width.writerOf(one.write.Ownership.Shard.ID)], false)
}

// spreadTransactions sends a full batch of transactions beside the one in flight. The caller holds the mutex.
func (c *committer) spreadTransactions() {
	first := c.joint[0]
	if len(first.waiting) < wideWrites {
		return
	}
	if idle := slices.IndexFunc(c.joint, func(w *writer) bool { return !w.running }); idle > 0 {
		for _, one := range first.waiting {
			c.enqueue(c.joint[idle], one)
		}
		first.waiting = nil
	}
}

// enqueue gives a writer a commit. The caller holds the mutex, and releases it with unlock.
func (c *committer) enqueue(w *writer, one *commit) {
	w.waiting = append(w.waiting, one)
	if !w.running {
		w.running = true
		c.toStart = append(c.toStart, w)
	} else if w.gathering && len(w.waiting) >= w.expected {
		w.gathering = false
		c.toWake = append(c.toWake, w)
	}
}

// unlock starts and wakes writers only after it has released the mutex, because that may take a system call.
func (c *committer) unlock() {
	toStart, toWake := c.toStart, c.toWake
	c.toStart, c.toWake = nil, nil
	c.mu.Unlock()
	for _, w := range toStart {
		go c.work(w)
	}
	for _, w := range toWake {
		wake.Signal(w.gathered)
	}
}

// work is a writer's loop. It has a goroutine only while there are commits.
func (c *committer) work(w *writer) {
	stack.Grow()
	for group := []*commit(nil); !w.joinsNode(); {
		group = c.take(w, group[:0])
		if len(group) == 0 {
			return
		}
		began, work := time.Now(), c.queue.Work()
		w.commit(group)
		took := time.Since(began)
		if stillWriter := c.end(w, group, work, took); !stillWriter {
			return
		}
		clear(group)
		c.gather(w, took)
	}
	if mustWork := c.node.add(w); mustWork {
		c.node.work()
	}
}

// end follows a batch; see measure and release.
func (c *committer) end(w *writer, group []*commit, work int, took time.Duration) (stillWriter bool) {
	c.measure(w, group, work, took)
	return c.release(w, c.route(w, took))
}

// measure tells admission control about a batch. work is that of the type when the batch began.
func (c *committer) measure(w *writer, group []*commit, work int, took time.Duration) {
	if typical := group[0].counted && !group[0].large && (group[0].cause == nil || len(group) > 1); typical {
		c.queue.Committed(overload.Batch{Work: work, Writes: len(group), Took: took, Uncut: took < minPatience, Oldest: c.oldestBeside(w)}, w.solo)
	}
}

// oldestBeside returns the age of the oldest write in the batches of the other writers, apart from isolated writes.
func (c *committer) oldestBeside(w *writer) (age time.Duration) {
	if !c.queue.Limited() { // it matters only under a limit
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, writers := range [...][]*writer{c.shared, c.joint, c.slow} {
		for _, other := range writers {
			if n := len(other.flying); other != w && (n > 1 || n == 1 && other.flying[0].cause == nil) {
				age = max(age, time.Since(other.flying[0].since))
			}
		}
	}
	return age
}

// gather waits until the callers just answered have sent their next commands, for a fraction of the
// last commit's time at most. Without it they split into small groups that take turns, and each
// group pays for a transaction. A lone caller is not delayed.
func (c *committer) gather(w *writer, took time.Duration) {
	c.mu.Lock()
	wait := w.expected > len(w.waiting) && took > 0
	w.gathering = wait
	c.mu.Unlock()
	if !wait {
		runtime.Gosched() // lets the callers just answered join the next batch
		return
	}
	limit := time.NewTimer(min(took/2, maxGather))
	defer limit.Stop()
	select {
	case <-w.gathered:
	case <-limit.C:
	case <-w.journal.ctx.Done(): // the goroutine must not outlast its node
	}
}

// take returns a writer's next batch, in the array of room if it fits.
func (c *committer) take(w *writer, room []*commit) []*commit {
	c.mu.Lock()
	defer c.mu.Unlock()
	w.gathering = false
	wake.Clear(w.gathered) // sent just after the timer fired
	limit := c.patience.batchSize()
	if c.solo.always {
		limit = maxPerEntityBatch
	}
	if w == c.retrying || !w.isShared() && !w.isJoint() && len(w.waiting) <= maxAlone/len(c.slow) {
		limit = 1
	}
	limit = compatible(w.waiting[:min(limit, len(w.waiting))])
	n, bytes := 0, 0
	for ; n < limit && bytes < batch.MaxBytes; n++ {
		w.waiting[n].sent, bytes = true, bytes+w.waiting[n].bytes
	}
	if w.isShared() {
		now := time.Now()
		c.width.observe(now, c.demand(now, bytes))
	}
	w.flying, w.running = append(room, w.waiting[:n]...), n > 0
	w.waiting = slices.Delete(w.waiting, 0, n)
	if n == 0 {
		w.flying = nil
	}
	return w.flying
}

// demand estimates the bytes from those of one writer's batch. The caller holds the mutex.
func (c *committer) demand(now time.Time, batchBytes int) demand {
	d := demand{bytes: batchBytes * c.width.current, oldest: now}
	for _, w := range c.shared {
		for _, queue := range [...][]*commit{w.flying, w.waiting} {
			d.writes += len(queue)
			if len(queue) > 0 && queue[0].since.Before(d.oldest) {
				d.oldest = queue[0].since
			}
		}
	}
	return d
}

// route moves the failed commits of a writer's batch on, and returns those that have an outcome.
func (c *committer) route(w *writer, took time.Duration) (ended []*commit) {
	ended = make([]*commit, 0, len(w.flying)) // only this goroutine changes flying
	c.mu.Lock()
	defer c.unlock()
	finished := 0
	for _, one := range w.flying {
		if !one.failed || !w.isShared() {
			finished += one.uncount()
		}
		entity := one.write.Entity
		c.judge(one, took)
		if one.failed && !one.isTransaction() && !one.optional {
			one.failed = false
			c.enqueue(c.after(w), one)
			continue
		}
		if one.orphaned && len(one.write.Events) > 0 { // its entity is gone, and cannot wake the projections
			go w.journal.watchers.committed(w.journal.optional.FeedLocator, &driver.Write{Ownership: one.write.Ownership, Entity: entity})
		}
		if !one.orphaned {
			ended = append(ended, one)
		} else if c.orphans[entity]--; c.orphans[entity] == 0 {
			delete(c.orphans, entity)
		}
	}
	c.queue.Add(-finished)
	w.flying, w.failure, w.expected = nil, nil, 0
	if w.isShared() && len(ended) >= gatherFrom {
		w.expected = min(len(w.waiting)+len(ended), gatherUpTo)
	}
	return ended
}

// judge suspects the entities of a failed commit until one of theirs is quick. The caller holds the mutex.
func (c *committer) judge(one *commit, took time.Duration) {
	if one.failed {
		one.cause = one.err
	}
	if one.cause == nil {
		return
	}
	quick := !one.failed && took < c.patience.get()/partOfPatience
	for w := range one.writes {
		if quick {
			delete(c.suspects, nameOf(w))
		} else {
			c.suspects[nameOf(w)] = suspect{one.cause, time.Now()}
		}
	}
}

// lastBatches returns what each writer has applied last, or nil.
func (c *committer) lastBatches() (all []*appliedBatch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, w := range c.writers() {
		all = append(all, w.applied.Load())
	}
	return all
}

// after returns the writer for a commit that has failed in w. The caller holds the mutex.
func (c *committer) after(w *writer) *writer {
	if w.isShared() || w.firstAttempt {
		return c.soloOr(c.idlestSlow(), false)
	}
	return c.retrying
}

// release reports the outcomes on the writer's goroutine, which spares each command its own. If
// that takes long, other goroutines take over the rest and the writer's loop, and it returns false.
func (c *committer) release(w *writer, ended []*commit) (stillWriter bool) {
	var taken atomic.Int64
	each := func(f func(*commit)) {
		for i := taken.Add(1); i <= int64(len(ended)); i = taken.Add(1) {
			f(ended[i-1])
		}
	}
	takeOver := time.AfterFunc(releaseWithin, func() {
		each(func(one *commit) { go one.waiter.ended(one.err) })
		c.work(w)
	})
	each(func(one *commit) { one.waiter.ended(one.err) })
	return takeOver.Stop()
}

// watch frees the entities that stop while their commit is overdue. A write that was never sent is
// withdrawn; any other stays until its outcome is known.
func (c *committer) watch() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watching = false
	overdue := time.Now().Add(-stopPoll)
	withdraw := func(one *commit) bool {
		if one.orphaned {
			return false
		}
		if one.since.After(overdue) || !one.waiter.stopped(one.cause != nil && time.Since(one.since) > reportAfter) {
			c.watching = true
			return false
		}
		if !one.sent {
			c.queue.Add(-one.uncount())
			go one.waiter.ended(errWithdrawn)
			return true
		}
		one.orphaned = true
		c.orphans[one.write.Entity]++
		go one.waiter.ended(errOrphaned)
		return false
	}
	for _, w := range c.writers() {
		w.waiting = slices.DeleteFunc(w.waiting, withdraw)
		for _, one := range w.flying {
			withdraw(one)
		}
	}
	if c.watching {
		time.AfterFunc(stopPoll, c.watch)
	}
}

// pin makes settled fail until unpin is called.
func (c *committer) pin(entity string) (unpin func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.orphans[entity]++
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.orphans[entity]--
		if c.orphans[entity] == 0 {
			delete(c.orphans, entity)
		}
	}
}

// settled returns an error while a recovery could miss a write of an earlier incarnation.
func (c *committer) settled(entity string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.orphans[entity] > 0 {
		return fmt.Errorf("%w: an earlier commit is still in flight", store.ErrUnknown)
	}
	return nil
}

// isSuspect reports whether a commit of the entity has failed since its last quick one.
func (c *committer) isSuspect(tenure driver.Ownership, entity string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.suspects[nameOf(&driver.Write{Ownership: tenure, Entity: entity})].cause != nil
}

// forgetSuspects drops the entities that have stopped writing.
func (c *committer) forgetSuspects() {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.suspects, func(_ entityName, s suspect) bool { return time.Since(s.at) > forgetSuspect })
}
