package channel

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/wake"
)

// A Link has the channels to one peer. It is safe for concurrent use.
type Link struct {
	set  *Set
	peer member.ID

	// end identifies this end of the link. It is higher than that of any earlier link to the peer
	// whose state this node has dropped by itself.
	end     uint32
	peerEnd atomic.Uint32 // zero until the peer has been heard

	// Each holds a *Channel from its first use on. Every package that names a node would compile an atomic.Pointer again.
	channels [maxLanes]atomic.Value

	width    atomic.Uint32 // how many of them the streams use
	heard    atomic.Int64  // the time of the last frame, or of the link's start, since Set.origin
	queued   atomic.Int64  // the sum of each Channel.counted
	isAbsent atomic.Bool   // the peer has said that it lacks the port, and nothing since
	closed   atomic.Bool
}

// Peer returns the node at the other end.
func (l *Link) Peer() member.ID { return l.peer }

// IsClosed reports whether the link has ended for good.
func (l *Link) IsClosed() bool { return l.closed.Load() }

// HasNodeEnded reports whether this node has ended.
func (l *Link) HasNodeEnded() bool { return l.set.hasEnded() }

// Close ends the link, because its peer is known to be gone.
func (l *Link) Close() { l.set.remove(l) }

// First returns the channel for records that need no [Stream].
func (l *Link) First() *Channel { return l.channel(0) }

// OfferFixed is [Stream.Offer] for a sender that keeps no state. Its stream always uses the same channel.
func (l *Link) OfferFixed(stream uint64, head, body []byte) error {
	_, err := l.channel(uint8(stream%uint64(l.set.lanes))).offer(stream, head, body, l.set.queue)
	return err
}

func (l *Link) channel(index uint8) *Channel {
	if c, ok := l.channels[index].Load().(*Channel); ok {
		return c
	}
	l.channels[index].CompareAndSwap(nil, l.set.newChannel(l, index))
	return l.channels[index].Load().(*Channel)
}

func (l *Link) inUse(yield func(*Channel) bool) {
	for i := range l.channels {
		if c, ok := l.channels[i].Load().(*Channel); ok && !yield(c) {
			return
		}
	}
}

// Queued returns about how many bytes the peer has not acknowledged. It takes no lock.
func (l *Link) Queued() int { return int(l.queued.Load()) }

// Silence returns the longest time for which the peer has acknowledged none of a channel's records.
func (l *Link) Silence() (longest time.Duration) {
	for c := range l.inUse {
		longest = max(longest, c.silence(time.Now()))
	}
	return longest
}

// IsAbsent reports whether the peer has said that it lacks the port, and nothing since.
func (l *Link) IsAbsent() bool { return l.isAbsent.Load() }

// pollEvery is the interval at which a caller checks whether the peer has caught up. Such waits are
// rare, so the channels keep no list of waiters.
const pollEvery = time.Millisecond

// Flush waits until the peer has dispatched the records that were put before the call, and reports
// whether it has. It fails if the peer lacks the port, when ctx ends, or when givesUp, which gets the peer's silence, says so.
func (l *Link) Flush(ctx context.Context, givesUp func(silence time.Duration) bool) (arrived bool) {
	for c := range l.inUse {
		at := c.hurry()
		for pause := pollEvery; !c.hasArrived(at); pause = min(2*pause, ackAfter) {
			if l.IsClosed() || l.isAbsent.Load() || givesUp(c.silence(time.Now())) || !wake.Sleep(ctx, pause) {
				return false
			}
		}
	}
	return true
}

// resize applies a verdict of [load.sample].
func (l *Link) resize(by int) {
	if by != 0 {
		l.width.Store(uint32(min(max(int(l.width.Load())+by, 1), l.set.lanes)))
	}
}

// probeLimit returns the longest wait between two probes, and false if the link's timers must stop.
func (l *Link) probeLimit() (_ time.Duration, isRunning bool) {
	isRunning = !l.IsClosed() && !l.HasNodeEnded()
	if isNeeded := l.set.cfg.CallOnly && l.Queued() > entryHeader; isNeeded || l.set.isMember(l.peer) {
		return maxProbe, isRunning
	}
	return maxIdleProbe, isRunning
}

// load decides how many lanes a link uses. One lane is cheapest, because its batches are largest.
// A further one pays only if the first has a lasting backlog, since its writer or its reader then
// needs a whole core.
type load struct{ samples, bytes int }

const (
	loadSamples = 64 // the writes over which the backlog is averaged
	widenAbove  = 256 << 10
	narrowBelow = 32 << 10
)

// sample takes the unacknowledged bytes at one write, and returns the number of lanes to add.
func (l *load) sample(backlog int) (by int) {
	l.samples, l.bytes = l.samples+1, l.bytes+backlog
	if l.samples < loadSamples {
		return 0
	}
	mean := l.bytes / loadSamples
	*l = load{}
	switch {
	case mean > widenAbove:
		return 1
	case mean < narrowBelow:
		return -1
	}
	return 0
}
