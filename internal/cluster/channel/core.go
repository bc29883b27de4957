package channel

import (
	"math"
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
)

const (
	// ackAfter is how long an acknowledgement waits for a batch on which it can travel.
	ackAfter = 20 * time.Millisecond
	// ackBytes is the amount of received data that is acknowledged without that wait, so that a
	// sender of many records can reuse its buffer.
	ackBytes = 32 << 10

	// minProbe is the shortest wait for an acknowledgement before a probe. The wait grows with the
	// peer's silence, by one part in probeShare.
	minProbe   = 100 * time.Millisecond
	probeShare = 8

	// burstBytes is what one call of emit sends at most, so that the channels of a lane take turns.
	burstBytes = 256 << 10
	// partsInFlight stops the cutting of parts while this many bytes are unacknowledged. Small
	// records would otherwise wait behind all of them after an outage.
	partsInFlight = 8 << 20
)

// A core is one end of a channel. It is deterministic: time is an argument, and frames leave through
// the function that emit gets.
//
// A batch goes through these states:
//
//	open -> sealed       it is full, or emit is called
//	sealed -> sent       the transport has taken it
//	sent -> sealed       the peer reports a gap
//	sent -> dropped      the peer acknowledges it
type core struct {
	log     log
	convoys convoys
	round   uint32 // see header

	waitsSince time.Time // the last acknowledgement, or the first record after it; zero if none is awaited
	probeAt    time.Time // zero if no acknowledgement is awaited
	probeDue   bool
	stalled    bool // the transport has refused a batch, so the next attempt waits for an acknowledgement or a probe

	in receipts
}

// receipts is the receiving direction of a core.
type receipts struct {
	// got is the last batch that has been dispatched. An acknowledgement thus means that the
	// records have reached their handler, which lets a stream change its channel.
	got uint64

	ackAt   time.Time // when got must be reported; zero if the peer has been told
	ackDue  bool
	unacked int // the bytes that have arrived since the peer was told

	gapDue   bool
	gapRound uint32 // the peer's round in which a gap was last seen, plus one
}

// A mark is the position of a record in a channel; see core.hasArrived.
type mark uint64

// inConvoy is the mark of a record whose batch is not known yet.
const inConvoy mark = math.MaxUint64

// put queues a record, which is head followed by body.
func (c *core) put(stream uint64, head, body []byte) mark {
	if c.convoys.takes(stream, len(head)+len(body)) {
		c.convoys.add(stream, head, body)
		return inConvoy
	}
	return mark(c.log.add(entryRecord, head, body))
}

// ping makes the peer acknowledge something, unless an acknowledgement is awaited already.
func (c *core) ping() {
	if c.queued() == 0 {
		c.log.add(entryRecord, nil, nil)
	}
}

// last returns a mark that arrives after all records so far.
func (c *core) last() mark {
	if c.convoys.bytes > 0 {
		return inConvoy
	}
	c.log.seal()
	return mark(c.log.acked) + mark(len(c.log.sealed))
}

// hasArrived reports whether the peer has dispatched the record at a mark.
func (c *core) hasArrived(m mark) bool {
	if m == inConvoy {
		return c.convoys.bytes == 0 && c.convoys.last <= c.log.acked
	}
	return uint64(m) <= c.log.acked
}

// queued returns the number of bytes that the peer has not acknowledged.
func (c *core) queued() int { return c.log.len() + c.convoys.bytes }

// queuedBefore returns what counts against the limit for a record. Convoys have an allowance of their
// own, so that large records cannot make the channel refuse the small ones of other streams.
func (c *core) queuedBefore(stream uint64, size int) int {
	if c.convoys.takes(stream, size) {
		return c.convoys.bytes
	}
	return c.log.len()
}

// silence returns how long an acknowledgement has been awaited without any progress.
func (c *core) silence(now time.Time) time.Duration {
	if c.waitsSince.IsZero() {
		return 0
	}
	return now.Sub(c.waitsSince)
}

func (c *core) mayCutPart() bool { return c.convoys.bytes > 0 && c.log.len() < partsInFlight }

// hasOutput reports whether emit has something to send.
func (c *core) hasOutput() bool {
	hasBatch := !c.stalled && (c.log.hasUnsent() || c.mayCutPart())
	return hasBatch || c.probeDue || c.in.ackDue || c.in.gapDue
}

// emit sends what is due. send gets a header, and for a batch its frame, whose reserved bytes it
// may write. It reports whether the transport has taken the frame.
func (c *core) emit(now time.Time, send func(h header, frame []byte) bool) {
	if c.mayCutPart() && !c.stalled {
		c.convoys.advance(&c.log)
	}
	c.log.seal()
	c.await(now)
	for sent := 0; sent < burstBytes && !c.stalled; {
		frame, at := c.log.peek()
		if frame == nil {
			break
		}
		h := header{kind: frameBatch, round: c.round, number: c.log.lastSent() + 1, ack: c.in.got, waited: now.Sub(at)}
		if c.stalled = !send(h, frame); !c.stalled {
			c.log.advance()
			c.in.told()
			sent += len(frame)
		}
	}
	c.emitSignals(send)
}

// emitSignals sends the frames without records. Their loss is repaired by a later probe.
func (c *core) emitSignals(send func(h header, frame []byte) bool) {
	if c.in.gapDue {
		send(header{kind: frameGap, round: c.in.gapRound - 1, ack: c.in.got}, nil)
		c.in.gapDue = false
		c.in.told()
	}
	if c.probeDue {
		send(header{kind: frameProbe, round: c.round, number: c.log.lastSent(), ack: c.in.got}, nil)
		c.probeDue = false
		c.in.told()
	}
	if c.in.ackDue {
		send(header{kind: frameAck, ack: c.in.got}, nil)
		c.in.told()
	}
}

func (r *receipts) told() { r.ackAt, r.ackDue, r.unacked = time.Time{}, false, 0 }

// await starts the wait for an acknowledgement, if records have been put since the last one.
func (c *core) await(now time.Time) {
	c.log.stamp(now)
	if c.queued() > 0 && c.waitsSince.IsZero() {
		c.waitsSince, c.probeAt = now, now.Add(minProbe)
	}
}

// receive takes a frame's header, and reports whether the frame is the next batch. The caller must
// then dispatch its records and call dispatched.
func (c *core) receive(now time.Time, h header) (isNext bool) {
	if progress := c.log.acknowledge(h.ack); progress {
		c.waitsSince, c.probeAt, c.stalled = time.Time{}, time.Time{}, false
		c.await(now)
	}
	if !c.probeAt.IsZero() { // the link works again, if it has been down
		c.probeAt = timing.Earliest(c.probeAt, now.Add(minProbe))
	}
	switch isAhead := h.number > c.in.got; {
	case h.kind == frameBatch && h.number == c.in.got+1:
		return true
	case h.kind == frameBatch && isAhead:
		c.in.gapDue = c.in.gapDue || c.in.gapRound != h.round+1
		c.in.gapRound = h.round + 1
	case h.kind == frameProbe && isAhead:
		c.in.gapDue, c.in.gapRound = true, h.round+1
	case h.kind == frameProbe:
		c.in.ackDue = true
	case h.kind == frameGap && h.round == c.round:
		c.log.rewind()
		c.round++
		c.stalled = false
	}
	return false
}

// dispatched records that the records of the next batch, with size bytes, have been handled.
func (c *core) dispatched(now time.Time, size int) {
	c.in.got++
	c.in.unacked += size
	c.in.ackDue = c.in.ackDue || c.in.unacked >= ackBytes
	if c.in.ackAt.IsZero() {
		c.in.ackAt = now.Add(ackAfter)
	}
}

// wake returns when tick has something to do, or zero.
func (c *core) wake() time.Time { return timing.Earliest(c.in.ackAt, c.probeAt) }

// tick makes the acknowledgement and the probe due whose time has come. maxProbe limits the wait
// between two probes.
func (c *core) tick(now time.Time, maxProbe time.Duration) {
	c.await(now)
	if timing.Due(c.in.ackAt, now) {
		c.in.ackAt, c.in.ackDue = time.Time{}, true
	}
	if timing.Due(c.probeAt, now) {
		c.probeDue, c.stalled = true, false
		c.probeAt = now.Add(min(max(c.silence(now)/probeShare, minProbe), maxProbe))
	}
}
