package outbound

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/channel"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A Destination is a shard's owner at one epoch.
type Destination struct {
	Epoch protocol.Epoch
	Home  member.ID
}

// retryAfter is how long returned messages wait before they go to the same destination again, and how
// long an owner that has lost the shard may take to settle its messages.
const retryAfter = 250 * time.Millisecond

// A window has the unsettled messages of one shard at one destination, in the order in which they
// were sent. The fields peer, isAway, to and shard never change, and the peer's mutex guards the others.
// What each message needs comes first, because a node has too many windows to keep them in its cache.
type window struct {
	peer        *peer
	first, last *Pending
	counts      [returned + 1]int32 // of its messages, by state

	isAway    bool // the destination is another node
	isLost    bool // the owner has lost the shard, so its open messages are in doubt
	isAwaited bool // the route waits for the open messages, and must hear when there are none

	// resumes makes the next request end the owner's refusal. See [envelope.Request].
	resumes    bool
	resumeFrom uint64

	stream channel.Stream
	to     Destination
	shard  int

	hasFailed bool      // the owner has lost the shard without saying so, and has therefore crashed or is cut off
	isMarked  bool      // this node has taken part in a handoff from it
	blockedAt time.Time // when the route first found it blocked; zero otherwise
}

// isBlocked reports whether a new message would overtake one that must be sent again, or could not arrive.
func (w *window) isBlocked() bool { return w.counts[returned] > 0 || w.isLost || w.peer.isGone() }

// hasUnhandled reports whether a message is open or returned. It takes the peer's mutex.
func (w *window) hasUnhandled() bool {
	w.peer.mu.Lock()
	defer w.peer.mu.Unlock()
	return w.counts[open]+w.counts[returned] > 0
}

func (w *window) push(p *Pending) {
	p.window, p.prev, p.next, p.state = w, w.last, nil, open
	if w.last == nil {
		w.first = p
	} else {
		w.last.next = p
	}
	w.last = p
	w.counts[open]++
}

func (w *window) remove(p *Pending) {
	if p.prev == nil {
		w.first = p.next
	} else {
		p.prev.next = p.next
	}
	if p.next == nil {
		w.last = p.prev
	} else {
		p.next.prev = p.prev
	}
	p.window, p.prev, p.next = nil, nil, nil
	w.counts[p.state]--
}

func (w *window) become(p *Pending, next state) {
	w.counts[p.state]--
	p.state = next
	w.counts[next]++
}

// all yields the messages, oldest first. The loop's body may remove the one that it gets.
func (w *window) all(yield func(*Pending) bool) {
	for p := w.first; p != nil; {
		next := p.next
		if !yield(p) {
			return
		}
		p = next
	}
}

// A recall says which messages a route takes back from its window.
type recall uint8

const (
	recallWait     recall = iota // none yet, and nothing new may be sent
	recallNothing                // none, and the window stays in use
	recallReturned               // the returned ones
	recallAll                    // also those that the owner may have handled
)

// decide applies the table in the package's comment. next is the route's destination, or nil if it has none.
func (w *window) decide(next *Destination, now time.Time) recall {
	hasMoved := next != nil && *next != w.to
	isSettled := w.counts[open] == 0
	isUnanswered := w.counts[handled] > 0
	switch {
	case w.peer.isGone() && !w.peer.awaitsReport(now):
		return recallAll
	case hasMoved && w.isLost:
		// The owner's last records can arrive after the news of the move, and they prevent repeats.
		if mayStillSettle := !w.hasFailed && (!isSettled || isUnanswered); mayStillSettle && !w.hasWaited(now) {
			return recallWait
		}
		return recallAll
	case hasMoved && isUnanswered && !w.peer.hasReport && w.stream.Silence(now) >= retryAfter:
		return recallWait // if the owner has crashed, the next one must get those asks
	case next == nil && isSettled && w.counts[returned] > 0 && !w.isLost, hasMoved && isSettled:
		return recallReturned
	case next == nil, hasMoved, w.peer.isGone():
		return recallWait
	case !w.isBlocked():
		return recallNothing
	}
	// The same owner gets the messages again. They would be handled twice if it still had them.
	if !w.hasWaited(now) || w.isLost && !isSettled || w.hasOpenBehindReturned() {
		return recallWait
	}
	return recallReturned
}

// hasWaited reports whether retryAfter has passed since its first call after the last recall.
func (w *window) hasWaited(now time.Time) bool {
	if w.blockedAt.IsZero() {
		w.blockedAt = now
	}
	return now.Sub(w.blockedAt) >= retryAfter
}

// hasOpenBehindReturned reports whether the owner is still returning messages.
func (w *window) hasOpenBehindReturned() bool {
	seen := int32(0)
	for p := w.last; p != nil && seen < w.counts[returned]; p = p.prev {
		switch p.state {
		case open:
			return true
		case returned:
			seen++
		case handled:
		}
	}
	return false
}

// apply takes what a final report says about the open messages, and returns the tells that it settles.
func (w *window) apply(r *envelope.Report) (settled []*Pending) {
	for p := range w.all {
		if p.state != open {
			continue
		}
		switch outcome := r.OutcomeOf(w.shard, p.token); {
		case outcome == envelope.Open:
		case outcome == envelope.Doubtful && p.Flags.Has(envelope.FlagOnce): // a returned one would be sent again
		case outcome == envelope.Handled && p.Ask == nil:
			settled = append(settled, p)
		case outcome == envelope.Handled:
			w.become(p, handled)
		case outcome == envelope.Doubtful:
			p.Flags |= envelope.FlagRepeat
			fallthrough
		default:
			w.become(p, returned)
		}
	}
	return settled
}
