package transport

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

// yields is how often a woken writer lets others run before it writes. Once is not
// enough where an idle processor takes the writer up again at once: then frames
// that are being made, such as the answers to what was read together, would be written one by one.
const yields = 3

// A writer sends the frames of one lane through one connection. While its goroutine waits, a [frameReader] may write in its place.
type writer struct {
	session *session
	lane    peerlink.Lane
	queue   *queue
	conn    *boundedConn
	wakeUp  chan struct{}

	// turn is held by the goroutine that takes frames from the queue, and for good once run has returned.
	turn sync.Mutex
	err  error // of a write, after which none may follow
}

func newWriter(s *session, lane peerlink.Lane, conn *boundedConn) *writer {
	return &writer{session: s, lane: lane, queue: &s.link.lanes[lane], conn: conn, wakeUp: make(chan struct{}, 1)}
}

// run sends segments as they come. It returns nil if the link is finishing and nothing is left, or if a flush is due.
func (w *writer) run() error {
	w.turn.Lock()
	w.queue.setWriter(w)
	defer w.queue.setWriter(nil)
	for w.err == nil {
		w.queue.gather()
		if w.queue.flushDue() {
			return nil
		}
		finishing := wake.IsClosed(w.session.link.finishing)
		if hasSent := w.sendNext(); hasSent {
			continue
		}
		if finishing {
			return nil
		}
		w.turn.Unlock()
		err := w.wait()
		w.turn.Lock()
		if err != nil {
			return err
		}
	}
	return w.err
}

// sendNext writes a segment. If there is none, the next frame wakes the writer.
func (w *writer) sendNext() (hasSent bool) {
	seg := w.queue.take(w.wakeUp)
	if seg == nil {
		return false
	}
	w.err = w.session.send(w.lane, w.conn, seg)
	w.queue.release(seg)
	return true
}

func (w *writer) wait() error {
	l := w.session.link
	var idle <-chan time.Time
	if l.to.UID == 0 {
		idle = time.After(l.e.cfg.IdleTimeout)
	}
	select {
	case <-w.wakeUp:
		// Whoever else is ready to run may have something to send too, and a call
		// to the operating system costs more than many frames. When nobody is, this
		// is no delay.
		for range yields {
			runtime.Gosched()
		}
	case <-l.finishing:
	case <-idle:
		l.e.retire(l)
	case <-w.session.ctx.Done():
		return context.Cause(w.session.ctx)
	}
	return nil
}

func (w *writer) wake() { wake.Signal(w.wakeUp) }

// writeOnce follows [queue.holdWriter]. It writes one segment on the calling goroutine, and leaves all else to the writer's.
func (w *writer) writeOnce() {
	if hasTurn := w.turn.TryLock(); !hasTurn {
		w.wake()
		return
	}
	defer w.turn.Unlock()
	if w.err == nil {
		w.queue.gather() // before flushDue, which fixes the last segment of a flush
		if !w.queue.flushDue() {
			w.sendNext()
		}
	}
	hasMore := w.queue.rest(w.wakeUp)
	if hasMore || w.err != nil {
		w.wake()
	}
}

func (q *queue) setWriter(w *writer) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.writer = w
}

// holdWriter keeps frames from waking a writer that waits, and returns it. The caller must soon call its method
// writeOnce or wake. The result is nil if no writer waits.
func (q *queue) holdWriter() *writer {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.writer == nil || q.wake != q.writer.wakeUp {
		return nil
	}
	q.wake = nil
	return q.writer
}

// rest has the next frame signal wakeUp, and reports whether the writer has work already.
func (q *queue) rest(wakeUp chan struct{}) (hasWork bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.wake = wakeUp
	q.producers.endRound(q.made)
	return !q.empty() || q.flush != nil || len(q.producers.waiting) > 0
}
