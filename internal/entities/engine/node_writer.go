package engine

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/internal/basics/stack"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	// maxMixedWait is how long the store lets a batch with several types wait for a lock.
	maxMixedWait = 100 * time.Millisecond
	// maxPause is how long a batch with several transactions counts as evidence of load. Even under load the writer is
	// idle between batches, while their callers prepare the next transactions.
	maxPause = 20 * time.Millisecond
)

// A nodeWriter sends the waiting transactions of all of a node's types as one batch; see "One writer for a node's
// transactions" in docs/design/commits.md.
//
// It has no commits of its own. They stay in the queue of their type's first joint writer, so admission, orphans and
// reports remain that type's. A batch uses the name and the next number of one of those writers.
type nodeWriter struct {
	crowded atomic.Bool // the last batch has had several transactions, and no pause has followed it

	mu        sync.Mutex
	usual     time.Duration // a moving average of the duration of batches
	ready     []*writer     // each may have waiting commits, and has none in flight
	running   bool
	lastEnded time.Time // of a batch
}

type nodeWriterKey struct{}

// nodeWriterOf returns nil unless the store gives up a mixed batch soon after it has met a locked row.
func nodeWriterOf(j *Journal) *nodeWriter {
	node, hasComponents := j.node.(interface{ Component(any, func() any) any })
	if !hasComponents || !batch.IsCombining(j.db) {
		return nil
	}
	return node.Component(nodeWriterKey{}, func() any { return new(nodeWriter) }).(*nodeWriter)
}

// joinsNode reports whether the node's writer takes w's next batch. Only the goroutine that runs w may call it.
func (w *writer) joinsNode() bool {
	return w.committer.node != nil && w == w.committer.joint[0] && !time.Now().Before(w.aloneUntil)
}

// add takes over a writer. If it returns true, the caller must call work.
func (n *nodeWriter) add(w *writer) (mustWork bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if hasPaused := !n.running && time.Since(n.lastEnded) > maxPause; hasPaused {
		n.crowded.Store(false)
	}
	n.ready = append(n.ready, w)
	mustWork, n.running = !n.running, true
	return mustWork
}

func (n *nodeWriter) takeReady() (ready []*writer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	ready, n.ready, n.running = n.ready, nil, len(n.ready) > 0
	return ready
}

// work is the loop. If a batch is slow, another goroutine takes the loop over for the types that are not in it.
func (n *nodeWriter) work() {
	stack.Grow()
	for stillWriter := true; stillWriter; {
		if n.crowded.Load() { // a lone transaction does not wait, however busy the node is
			batch.YieldWhileBusy(3)
		}
		ready := n.takeReady()
		if len(ready) == 0 {
			return
		}
		takeOver := time.AfterFunc(n.patience(), n.work)
		if shares := n.take(ready); len(shares) > 0 {
			n.commit(shares)
		}
		stillWriter = takeOver.Stop()
	}
}

// patience returns how long the other types wait for a batch. A busy store needs larger batches, and not more of them.
func (n *nodeWriter) patience() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.crowded.Load() {
		return batch.Slow
	}
	return min(max(2*n.usual, batch.Slow), maxMixedWait)
}

// observe takes the duration of a batch, and reports whether one of its types is suspected of delaying the others.
func (n *nodeWriter) observe(took time.Duration) (isSlow bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	isSlow = took > maxMixedWait+4*n.usual
	n.usual, n.lastEnded = batch.Average(n.usual, took), time.Now()
	return isSlow
}

// resume gives a writer its next turn.
func (n *nodeWriter) resume(w *writer) {
	if !w.joinsNode() {
		go w.committer.work(w)
	} else if mustWork := n.add(w); mustWork {
		go n.work()
	}
}

// A share is one type's part of a batch.
type share struct {
	writer  *writer
	commits []*commit
	work    int // of the type when the batch began
}

// take fills a batch. A writer that gets no place in it comes early in the next.
func (n *nodeWriter) take(ready []*writer) (shares []share) {
	room := newBatchRoom()
	for _, w := range ready {
		commits, isIdle := w.committer.takeShare(w, room)
		if len(commits) > 0 {
			shares = append(shares, share{w, commits, w.committer.queue.Work()})
		} else if !isIdle {
			n.resume(w)
		}
	}
	return shares
}

// takeShare is take for the node's writer. An idle writer stops running until it gets a commit.
func (c *committer) takeShare(w *writer, room *batchRoom) (commits []*commit, isIdle bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, limit := 0, min(len(w.waiting), c.patience.batchSize())
	for ; n < limit && room.admit(w.waiting[n]); n++ {
		w.waiting[n].sent = true
	}
	w.flying, w.running = slices.Clone(w.waiting[:n]), len(w.waiting) > 0
	w.waiting = slices.Delete(w.waiting, 0, n)
	return w.flying, !w.running
}

// commit sends a batch, and ends each of its shares.
func (n *nodeWriter) commit(shares []share) {
	var all []*commit
	for _, s := range shares {
		all = append(all, s.commits...)
	}
	n.crowded.Store(len(all) > 1)
	sender, isMixed, began := shares[0].writer, len(shares) > 1, time.Now()
	sender.isMixed = isMixed
	failed, _ := sender.send(all, jointTimeout)
	sender.isMixed = false
	took := time.Since(began)
	mustRepeat, isSlow := isMixed && len(failed) > 0, n.observe(took)
	for _, s := range shares {
		if mustRepeat || isSlow {
			s.writer.aloneUntil = time.Now().Add(batch.AloneFor)
		}
		if mustRepeat {
			go n.repeat(s, began)
			continue
		}
		if s.writer != sender { // send has counted the sender's
			j := s.writer.journal
			j.observed.Meter(j.ring.Type).Commit.Add(took)
		}
		n.end(s, took)
	}
}

// repeat sends a type's part of a failed batch alone, so that another type's locked row does not fail it.
//
// The first attempt may still have been applied. The marker of each transaction then has the store refuse the second,
// so a refusal leaves the outcome unknown.
func (n *nodeWriter) repeat(s share, began time.Time) {
	failed := slices.DeleteFunc(slices.Clone(s.commits), func(c *commit) bool { return !c.failed })
	if len(failed) > 0 {
		unknown := failed[0].err
		s.writer.send(failed, jointTimeout)
		for _, c := range failed {
			if driver.Refused(c.err) {
				c.err = unknown
			}
		}
	}
	n.end(s, time.Since(began))
}

func (n *nodeWriter) end(s share, took time.Duration) {
	if stillWriter := s.writer.committer.end(s.writer, s.commits, s.work, took); stillWriter {
		n.resume(s.writer)
	}
}

// requestMixed sends a batch with several types. Its failure is neither counted nor logged, because it may only have
// given up a wait early. A real fault shows when its parts are repeated.
func (w *writer) requestMixed(b driver.Batch) error {
	ctx, cancel := context.WithTimeout(batch.Mixed(w.journal.ctx), b.Timeout+b.Timeout/4)
	defer cancel()
	return w.journal.db.CommitAll(ctx, b)
}
