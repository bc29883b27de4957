package persist

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/batch"
	"github.com/troupe-go/troupe/store"
)

const (
	sharedWriters = 2
	maxAlone      = 8                     // more slow writes than this suggest a slow database, and share a batch
	releaseWithin = 20 * time.Millisecond // before a batch's callbacks get a goroutine each
	forgetSuspect = 10 * time.Minute
)

// A type has one shared writer until its batches are so large that a second transaction costs little.
const (
	wideWrites = 32
	wideBytes  = 256 << 10
	wideFor    = 10 * time.Second // a change moves half of the shards to another writer, which has a cost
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

// A commit is a write on its way to the store. An entity has one at a time, which bounds the queues.
type commit struct {
	write      store.Write
	bytes      int
	large      bool   // expected to be slow
	generation uint32 // see rewinds
	waiter     waiter

	followsDeletion bool // see refusal

	// The writer that has taken the commit owns these.
	err     error     // the outcome
	failed  bool      // err is no outcome: the write must be sent again
	triedAt time.Time // when the last attempt failed
	backoff time.Duration
	purged  error // the refusal that suggested a purge

	// The committer's mutex guards these.
	since    time.Time
	cause    error // the last failure of this entity's writes, while they are isolated
	sent     bool
	orphaned bool // the entity has stopped waiting
}

// A waiter receives the outcome of a commit.
type waiter interface {
	// stopped reports whether the entity is stopping. It is polled while a commit is overdue. blocked
	// means that the database keeps refusing this entity's write, which a handoff must not wait for.
	stopped(blocked bool) bool
	// ended is called once. It delays other entities by releaseWithin at most.
	ended(err error)
}

// A committer routes the writes of one type. Most go to a shared writer. A write that fails there
// moves to the slow writer, and if it fails again, to the one that retries. Its entity keeps using
// the slow writer until one of its commits is quick.
type committer struct {
	shared     [sharedWriters]*writer
	slow       []*writer // several if the store commits each write on its own
	retrying   *writer
	patience   atomic.Int64 // the timeout of a shared batch
	alwaysWide bool         // the store's batches are no single transactions, or cannot be split

	mu       sync.Mutex
	suspects map[string]suspect
	orphans  map[string]int // by entity: commits in flight that nobody waits for
	watching bool

	wideUntil time.Time // all shared writers are used before this time
}

// A suspect is an entity whose writes stay away from the shared writers.
type suspect struct {
	cause error
	at    time.Time
}

func newCommitter(b *backend) *committer {
	c, group := &committer{suspects: map[string]suspect{}, orphans: map[string]int{}}, rand.Text()
	c.patience.Store(int64(minPatience))
	_, splits := b.db.(store.Splitter)
	_, numbers := b.db.(store.Witness)
	c.alwaysWide = !splits || !numbers
	for i := range c.shared {
		c.shared[i] = newWriter(b, c, fmt.Sprint(group, "/", i))
	}
	c.slow, c.retrying = []*writer{newWriter(b, c, group+"/slow")}, newWriter(b, c, group+"/retrying")
	for splits && !numbers && len(c.slow) < maxAlone {
		c.slow = append(c.slow, newWriter(b, c, fmt.Sprint(group, "/slow", len(c.slow))))
	}
	return c
}

func (c *committer) writers() []*writer {
	return slices.Concat([]*writer{c.retrying}, c.slow, c.shared[:])
}

// idlestSlow returns the slow writer with the fewest commits. The caller holds the mutex.
func (c *committer) idlestSlow() *writer {
	return slices.MinFunc(c.slow, func(a, b *writer) int { return len(a.waiting) + len(a.flying) - len(b.waiting) - len(b.flying) })
}

// submit queues a commit without waiting.
func (c *committer) submit(one *commit) {
	sum := 0
	for _, b := range []byte(one.write.Tenure.Shard.ID) {
		sum += int(b)
	}
	one.since = time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	w := c.shared[0]
	if c.alwaysWide || one.since.Before(c.wideUntil) {
		w = c.shared[sum%sharedWriters]
	}
	if one.cause = c.suspects[one.write.Entity].cause; one.cause != nil || one.large {
		w = c.idlestSlow()
	}
	c.enqueue(w, one)
	if !c.watching {
		c.watching = true
		time.AfterFunc(stopPoll, c.watch)
	}
}

func (c *committer) enqueue(w *writer, one *commit) {
	w.waiting = append(w.waiting, one)
	if !w.running {
		w.running = true
		go c.work(w)
	} else if w.gathering && len(w.waiting) >= w.expected {
		w.gathering = false
		w.gathered <- struct{}{}
	}
}

// work is a writer's loop. It has a goroutine only while there are commits.
func (c *committer) work(w *writer) {
	for group := c.take(w); len(group) > 0; group = c.take(w) {
		began := time.Now()
		w.commit(group)
		took := time.Since(began)
		if !c.release(w, c.route(w, took)) {
			return
		}
		c.gather(w, took)
	}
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
	timer := time.NewTimer(min(took/2, maxGather))
	defer timer.Stop()
	select {
	case <-w.gathered:
	case <-timer.C:
	}
}

// take returns a writer's next batch.
func (c *committer) take(w *writer) []*commit {
	c.mu.Lock()
	defer c.mu.Unlock()
	w.gathering = false
	select {
	case <-w.gathered: // sent just after the timer fired
	default:
	}
	limit := batch.MaxItems
	if w == c.retrying || !w.isShared() && len(w.waiting) <= maxAlone/len(c.slow) {
		limit = 1
	}
	n, bytes := 0, 0
	for ; n < min(limit, len(w.waiting)) && bytes < batch.MaxBytes; n++ {
		w.waiting[n].sent, bytes = true, bytes+w.waiting[n].bytes
	}
	if w.isShared() {
		c.widenFor(n, bytes)
	}
	w.flying, w.running = slices.Clone(w.waiting[:n]), n > 0
	w.waiting = slices.Delete(w.waiting, 0, n)
	return w.flying
}

// widenFor has all shared writers used if a batch is large. The caller holds the mutex.
func (c *committer) widenFor(writes, bytes int) {
	now := time.Now()
	if now.Before(c.wideUntil) { // it is one writer's part
		writes, bytes = writes*sharedWriters, bytes*sharedWriters
	}
	if writes >= wideWrites || bytes >= wideBytes {
		c.wideUntil = now.Add(wideFor)
	}
}

// route moves the failed commits of a writer's batch on, and returns those that have an outcome.
func (c *committer) route(w *writer, took time.Duration) (ended []*commit) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ended = make([]*commit, 0, len(w.flying))
	for _, one := range w.flying {
		entity := one.write.Entity
		switch {
		case one.failed:
			one.failed, one.cause = false, one.err
			c.suspects[entity] = suspect{one.cause, time.Now()}
			c.enqueue(c.after(w), one)
			continue
		case one.cause == nil:
		case took < time.Duration(c.patience.Load())/partOfPatience:
			delete(c.suspects, entity)
		default:
			c.suspects[entity] = suspect{one.cause, time.Now()}
		}
		if !one.orphaned {
			ended = append(ended, one)
		} else if c.orphans[entity]--; c.orphans[entity] == 0 {
			delete(c.orphans, entity)
		}
	}
	w.flying, w.failure, w.expected = nil, nil, 0
	if w.isShared() && len(ended) >= gatherFrom {
		w.expected = min(len(w.waiting)+len(ended), gatherUpTo)
	}
	return ended
}

// after returns the writer for a commit that has failed in w. The caller holds the mutex.
func (c *committer) after(w *writer) *writer {
	if w.isShared() {
		return c.idlestSlow()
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

// settled returns an error while a recovery could miss a write of an earlier incarnation.
func (c *committer) settled(entity string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.orphans[entity] > 0 {
		return fmt.Errorf("%w: an earlier commit is still in flight", store.ErrUnknown)
	}
	return nil
}

// forgetSuspects drops the entities that have stopped writing.
func (c *committer) forgetSuspects() {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.suspects, func(_ string, s suspect) bool { return time.Since(s.at) > forgetSuspect })
}
