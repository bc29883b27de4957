package transport

import (
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

// producers are the functions that a lane's writer calls before its next write; see
// [Endpoint.BeforeWrite]. The queue's mutex guards waiting.
type producers struct {
	waiting []func()

	// These belong to the goroutine that holds the writer's turn.
	called   []func() // the memory of the last round
	produced int      // queue.made after the last round, or -1 until the writer has read it
}

// endRound takes queue.made. Frames that are queued later do not delay the next round.
func (p *producers) endRound(made int) {
	if p.produced < 0 {
		p.produced = made
	}
}

// release calls the waiting functions, because the lane has lost its writer.
func (p *producers) release() {
	for _, f := range p.waiting {
		go f()
	}
	p.waiting = nil
}

// BeforeWrite implements [Endpoint].
func (e *endpoint) BeforeWrite(to member.ID, lane peerlink.Lane, f func()) bool {
	l := (*e.links.Load())[to]
	if l == nil || int(lane.Base()) >= len(l.lanes) {
		return false
	}
	q := &l.lanes[lane.Base()]
	q.mu.Lock()
	if q.ended || !q.connected {
		q.mu.Unlock()
		return false
	}
	q.producers.waiting = append(q.producers.waiting, f)
	writer := q.wake
	q.wake = nil
	q.mu.Unlock()
	wake.Signal(writer)
	return true
}

// gather calls the waiting producers, once the frames of their last round have been taken. If it
// called them before each write, they could fill the queue, and a small message would wait behind all
// parts of a large one. The caller holds the writer's turn.
func (q *queue) gather() {
	p := &q.producers
	q.mu.Lock()
	p.called = p.called[:0]
	p.endRound(q.made)
	if q.popped >= p.produced && len(p.waiting) > 0 {
		p.waiting, p.called, p.produced = p.called, p.waiting, -1
	}
	q.mu.Unlock()
	for i, f := range p.called {
		p.called[i] = nil
		f()
	}
}

// gatherAll calls the waiting producers of all lanes, while those still take frames.
func (e *endpoint) gatherAll() {
	for _, l := range *e.links.Load() { // in any order
		for i := range l.lanes {
			q := &l.lanes[i]
			q.mu.Lock()
			waiting := q.producers.waiting
			q.producers.waiting = nil
			q.mu.Unlock()
			for _, f := range waiting {
				f()
			}
		}
	}
}
