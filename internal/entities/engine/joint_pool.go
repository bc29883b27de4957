package engine

import (
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/store"
)

// maxPoolWait is how long the transactions of one type wait for a batch of other types.
const maxPoolWait = 10 * time.Millisecond

// A jointPool runs the writers of transactions of all types on a node, so that they share batches.
// Each type keeps its own queue, suspects and measurements.
type jointPool struct {
	mu      sync.Mutex
	ready   []*writer // that have commits, and none in flight
	flights int
	overdue *time.Timer // set while ready writers wait for a flight
}

type jointPoolKey struct{}

// jointPoolOf returns the pool of a journal's node, or nil if there can be none.
func jointPoolOf(j *Journal) *jointPool {
	node, hasComponents := j.node.(interface{ Component(any, func() any) any })
	db, isIsolator := j.db.(store.Isolator)
	if !hasComponents || !isIsolator || !db.Isolates() {
		return nil
	}
	return node.Component(jointPoolKey{}, func() any { return new(jointPool) }).(*jointPool)
}

func (p *jointPool) add(w *writer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ready = append(p.ready, w)
	if p.flights == 0 {
		p.flights++
		go p.work()
	} else if p.overdue == nil {
		p.overdue = time.AfterFunc(maxPoolWait, p.overtake)
	}
}

// overtake begins a flight beside those that are slow.
func (p *jointPool) overtake() {
	p.mu.Lock()
	p.flights++
	p.mu.Unlock()
	p.work()
}

func (p *jointPool) work() {
	for writers := p.take(); len(writers) > 0; writers = p.take() {
		var shares []share
		for _, w := range writers {
			group := w.committer.take(w, nil)
			if len(group) > 0 {
				shares = append(shares, share{w, group, w.committer.queue.Work()})
			}
		}
		for len(shares) > 0 {
			n := fitting(shares)
			p.commit(shares[:n])
			shares = shares[n:]
		}
		runtime.Gosched() // lets the entities just released join the next batch
	}
}

// take returns the ready writers. If there are none, the caller's flight has ended.
func (p *jointPool) take() (writers []*writer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.overdue != nil {
		p.overdue.Stop()
	}
	writers, p.ready, p.overdue = p.ready, nil, nil
	if len(writers) == 0 {
		p.flights--
	}
	return writers
}

// commit sends one batch, in the name of the first writer.
func (p *jointPool) commit(shares []share) {
	began := time.Now()
	shares[0].writer.commit(commitsOf(shares))
	took := time.Since(began)
	for i, s := range shares {
		w, c := s.writer, s.writer.committer
		if i > 0 && slices.ContainsFunc(s.commits, func(one *commit) bool { return one.err == nil }) {
			w.journal.observed.Meter(w.journal.ring.Type).Commit.Add(took)
		}
		c.measure(w, s.commits, s.work, took)
		for _, one := range c.route(w, took) {
			one.waiter.ended(one.err) // that of a transaction does not block
		}
		idle := c.rest(w)
		if !idle {
			p.add(w)
		}
	}
}

// A share is one type's part of a batch.
type share struct {
	writer  *writer
	commits []*commit
	work    int // see committer.measure
}

func commitsOf(shares []share) (all []*commit) {
	for _, s := range shares {
		all = append(all, s.commits...)
	}
	return all
}

// fitting returns how many of the first shares can be in one batch. It is at least 1.
func fitting(shares []share) int {
	room, bytes := min(compatible(commitsOf(shares)), batch.MaxItems), 0
	for i, s := range shares {
		room -= len(s.commits)
		for _, one := range s.commits {
			bytes += one.bytes
		}
		if room < 0 || bytes > batch.MaxBytes {
			return max(i, 1)
		}
	}
	return len(shares)
}
