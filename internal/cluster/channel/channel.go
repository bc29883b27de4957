package channel

import (
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/transport"
)

// A Channel runs one lane of a [Link]. It is safe for concurrent use.
//
// Records gather in the open batch until the lane's writer is about to write, and asks for them.
// A busy channel thus sends large batches, and an idle one adds no delay.
type Channel struct {
	link  *Link
	port  Port
	index uint8
	lane  peerlink.Lane

	flushFunc func() // flush, as a value that is allocated once

	mu        sync.Mutex
	core      core
	scheduled bool        // the writer will call flush
	isHeld    bool        // a Hold has kept the writer from learning that
	timer     *time.Timer // nil before its first use
	timerAt   time.Time   // zero unless the timer is running
	counted   int         // the queued bytes as the link knows them
	load      load        // of the link's first channel only

	reading sync.Mutex // is held while a frame is received, and guards batch
	batch   Batch
}

func newChannel(l *Link, port Port, index uint8, lane peerlink.Lane) *Channel {
	c := &Channel{link: l, port: port, index: index, lane: lane}
	c.core.log.reserve = len(port.Header(nil)) + headerSize
	c.flushFunc = c.flush
	return c
}

// Link returns the link to which c belongs.
func (c *Channel) Link() *Link { return c.link }

// Put queues a copy of a record, which is head followed by body. It never blocks, and has no limit,
// so the caller must bound its records in another way. A closed link discards the record.
func (c *Channel) Put(stream uint64, head, body []byte) {
	c.mu.Lock()
	if !c.link.IsClosed() {
		c.core.put(stream, head, body)
	}
	c.scheduleAndUnlock()
}

// offer is Put for a record that can be refused.
func (c *Channel) offer(stream uint64, head, body []byte, limit int) (mark, error) {
	c.mu.Lock()
	if c.link.IsClosed() {
		c.mu.Unlock()
		return 0, peerlink.ErrClosed
	}
	size := len(head) + len(body)
	if queued := c.core.queuedBefore(stream, size); queued > 0 && queued+size > limit {
		c.mu.Unlock()
		return 0, &transport.FullError{Peer: c.link.peer, Lane: c.lane.Base(), Waiting: queued, Limit: limit, Setting: "Config.Queue"}
	}
	at := c.core.put(stream, head, body)
	c.scheduleAndUnlock()
	return at, nil
}

func (c *Channel) hasArrived(m mark) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.core.hasArrived(m)
}

func (c *Channel) silence(now time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.core.silence(now)
}

// countStep is how far the link's count of queued bytes may lag behind, so that small records need not update it.
const countStep = 16 << 10

// countLocked updates that count. It is exact at zero.
func (c *Channel) countLocked() {
	queued := c.core.queued()
	if (queued == 0) != (c.counted == 0) || max(queued-c.counted, c.counted-queued) >= countStep {
		c.link.queued.Add(int64(queued - c.counted))
		c.counted = queued
	}
}

func (c *Channel) ping() {
	c.mu.Lock()
	if !c.link.IsClosed() {
		c.core.ping()
	}
	c.scheduleAndUnlock()
}

// hurry asks the peer for an acknowledgement now, if one is awaited. It returns the mark of the last record.
func (c *Channel) hurry() mark {
	c.mu.Lock()
	c.core.probeDue = c.core.queued() > 0
	last := c.core.last()
	c.scheduleAndUnlock()
	return last
}

// scheduleAndUnlock has the output sent: by the lane's writer, or at once if the lane has no
// connection, because only a frame makes the transport dial one.
func (c *Channel) scheduleAndUnlock() {
	c.countLocked()
	if c.scheduled || !c.core.hasOutput() {
		c.mu.Unlock()
		return
	}
	h, _ := c.link.set.hold.Load().(*Hold)
	isHeld := h != nil && h.keep(c)
	c.scheduled, c.isHeld = true, isHeld
	if isHeld || c.timerAt.IsZero() { // the timer ends a hold, and measures the silence if the writer is blocked
		c.armLocked(time.Now().Add(ackAfter))
	}
	c.mu.Unlock()
	if !isHeld {
		c.wakeWriter()
	}
}

// endHold has the output sent if it is held.
func (c *Channel) endHold() {
	c.mu.Lock()
	wasHeld := c.isHeld
	c.isHeld = false
	c.mu.Unlock()
	if wasHeld {
		c.wakeWriter()
	}
}

func (c *Channel) wakeWriter() {
	if accepted := c.port.BeforeWrite(c.link.peer, c.lane, c.flushFunc); !accepted {
		c.flush()
	}
}

// flush gives the output to the transport.
func (c *Channel) flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.scheduled = false
	if c.link.IsClosed() {
		return
	}
	if c.index == 0 {
		c.link.resize(c.load.sample(c.core.queued()))
	}
	c.core.emit(time.Now(), c.sendLocked)
	c.armLocked(c.core.wake())
	// Without a writer, the rest follows with the next acknowledgement or probe.
	c.scheduled = c.core.hasOutput() && c.port.BeforeWrite(c.link.peer, c.lane, c.flushFunc)
}

func (c *Channel) sendLocked(h header, frame []byte) (taken bool) {
	if frame == nil {
		frame = make([]byte, c.core.log.reserve)
	}
	h.lane, h.from, h.to = c.index, c.link.end, c.link.peerEnd.Load()
	h.put(frame[len(c.port.Header(frame[:0])):])
	return c.port.SendFrame(c.link.peer, c.lane, frame) == nil
}

// armLocked makes the timer fire by a time, unless that is zero. It is seldom reset, because an
// early tick is harmless.
func (c *Channel) armLocked(by time.Time) {
	isCovered := !c.timerAt.IsZero() && !c.timerAt.After(by)
	if by.IsZero() || isCovered {
		return
	}
	c.timerAt = by
	if c.timer == nil {
		c.timer = time.AfterFunc(wake.Until(by), c.tick)
	} else {
		c.timer.Reset(wake.Until(by))
	}
}

func (c *Channel) tick() {
	defer c.endHold()
	maxProbe, isRunning := c.link.probeLimit()
	c.mu.Lock()
	c.timerAt = time.Time{}
	if !isRunning {
		c.mu.Unlock()
		return
	}
	c.core.tick(time.Now(), maxProbe)
	if c.core.wake().IsZero() {
		c.core.log.shrink()
	}
	c.armLocked(c.core.wake())
	c.scheduleAndUnlock()
}

// receive takes a frame, and gives its records to the handler if it is the next batch. It returns an
// error if they are malformed, or if the handler has panicked.
func (c *Channel) receive(h header, entries []byte, now time.Time, to Handler) (err error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	c.mu.Lock()
	isNext := c.core.receive(now, h)
	c.armLocked(c.core.wake())
	c.scheduleAndUnlock()
	if !isNext {
		return nil
	}
	defer c.dispatched(now, len(entries))
	c.batch.entries, c.batch.Waited, c.batch.malformed = entries, h.waited, false
	for {
		unread := len(c.batch.entries)
		failure := c.dispatch(to)
		err = errors.Join(err, failure)
		if failure == nil || len(c.batch.entries) == unread {
			break
		}
	}
	if c.batch.malformed {
		return errMalformed
	}
	return err
}

// dispatch gives the rest of the batch to the handler. A panic costs only the record that has caused it.
func (c *Channel) dispatch(to Handler) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("panic: %v\n%s", cause, debug.Stack())
		}
	}()
	to.Receive(c, &c.batch)
	return nil
}

func (c *Channel) dispatched(now time.Time, size int) {
	c.batch.entries = nil
	c.mu.Lock()
	c.core.dispatched(now, size)
	c.armLocked(c.core.wake())
	c.scheduleAndUnlock()
}

// answerStranger makes a peer that addresses a former end of the link learn of the present one.
func (c *Channel) answerStranger() {
	c.mu.Lock()
	c.core.in.ackDue = true
	c.scheduleAndUnlock()
}

// discard frees the records of a closed link.
func (c *Channel) discard() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.core = core{log: log{reserve: c.core.log.reserve}}
	c.countLocked()
	if c.timer != nil {
		c.timer.Stop()
	}
}
