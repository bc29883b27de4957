package outbound

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/channel"
	"github.com/troupe-go/troupe/internal/cluster/node/remote"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/message"
)

// errBlocked means that a message must wait in its route's buffer.
var errBlocked = errors.New("the route is blocked")

// maxOwners limits how many owners may fail with a message, in case it is what crashes them.
const maxOwners = 10

// errPoison is the error of a message that has reached that limit.
var errPoison = fmt.Errorf("possible poison message dropped: %w", message.ErrPoison)

// An outlet is the part of a route that sends: it has the window, and moves messages into and out of it.
type outlet struct {
	sender *Sender
	shard  int

	// direct is window while new messages may go straight to it, and otherwise nil. A sender checks it
	// under the peer's mutex, so no message follows the marker of a route that has been paused.
	direct atomic.Pointer[window]
	window *window // nil before the first destination

	numbers atomic.Uint64 // the last History.Serial
}

// send numbers a charged message, sends it in w, and keeps it. After an error the caller still has it.
// With mustBeDirect, the caller need not hold the shard's lock. For this node itself, send only
// fills in request, which the caller must give to the receiving half.
func (o *outlet) send(w *window, m *Pending, mustBeDirect bool, request *envelope.Request) error {
	s, p := o.sender, w.peer
	if m.Serial == 0 {
		setAskFlags(&m.Message)
	}
	if s.Once.Load() {
		m.Flags |= envelope.FlagOnce
	}
	m.fit()
	request.Left = m.left
	m.Describe(request)
	p.mu.Lock()
	defer p.mu.Unlock()
	if w.isBlocked() || mustBeDirect && o.direct.Load() != w {
		return errBlocked
	}
	serial := m.Serial
	if serial == 0 {
		serial = o.numbers.Load() + 1
	}
	if request.Number == 0 {
		request.Number = serial
	}
	request.Token, request.Shard, request.Epoch = s.tokens.Add(1), o.shard, w.to.Epoch
	request.Resumes, request.ResumeFrom = w.resumes, w.resumeFrom
	if w.isAway {
		var space [128]byte
		if err := w.stream.Offer(request.Append(space[:0], m.ID), m.Payload); err != nil {
			return err
		}
	}
	if m.Serial == 0 {
		o.numbers.Store(serial)
	}
	m.token, m.Serial, m.Number, m.Since, w.resumes = request.Token, serial, request.Number, time.Time{}, false
	p.addLocked(w, m)
	s.Touch()
	return nil
}

// recall takes messages back from the window, as far as its state and the route's destination allow.
// next is nil if there is none. It returns them oldest first, and reports whether the route may send.
func (o *outlet) recall(next *Destination, now time.Time) (back []message.Message, mayProceed bool) {
	w := o.window
	if w == nil {
		return nil, true
	}
	p := w.peer
	p.mu.Lock()
	// A ring moves a shard when its owner's lease ends, which can be before that node is removed. An
	// owner that keeps its lease has handed the shard off, and only it knows what it has handled.
	hasMoved := next != nil && *next != w.to
	if hasMoved && !w.isLost && !w.isMarked && w.counts[open] > 0 && o.sender.LacksLease(w.to.Home) {
		w.isLost, w.hasFailed = true, true
	}
	decision := w.decide(next, now)
	w.isAwaited = decision == recallWait && next != nil
	if decision == recallWait || decision == recallNothing {
		p.mu.Unlock()
		return nil, decision == recallNothing
	}
	o.direct.Store(nil)
	fate := p.fate
	if w.hasFailed && fate == Alive {
		fate = Crashed
	}
	taken := w.take(decision)
	p.mu.Unlock()
	for _, m := range taken {
		was := m.state
		if again := m.Extract(); o.mayRepeat(&again, was, fate, w) {
			back = append(back, again)
		}
	}
	return back, true
}

// take removes the messages of a recall from w and its peer, and prepares w for further ones.
func (w *window) take(decision recall) (taken []*Pending) {
	w.resumes, w.resumeFrom, w.blockedAt = true, 0, time.Time{}
	for m := range w.all {
		if decision == recallAll || m.state == returned {
			taken = append(taken, m)
			w.peer.removeLocked(m)
		}
	}
	if w.counts[open] > 0 && len(taken) > 0 { // those may still be returned
		w.resumeFrom = taken[0].token
	}
	w.isLost, w.hasFailed = false, false
	return taken
}

// mayRepeat prepares a recalled message for its next owner, or gives it up. was is its state in w, and
// fate that of w's peer.
func (o *outlet) mayRepeat(m *message.Message, was state, fate Fate, w *window) bool {
	m.Since = time.Time{}
	if was != returned {
		m.Flags |= envelope.FlagRepeat
	}
	if was == open && fate == Crashed {
		m.Failures++
	}
	isOnce := m.Flags.Has(envelope.FlagOnce)
	switch {
	case was == handled && (fate == Exited || isOnce):
		o.sender.loseReply(w.to.Home, *m)
		return false
	case was == returned && isOnce: // a durable entity that has requeued it recognizes the repeat
		return true
	}
	return o.maySendAgain(m)
}

// maySendAgain gives up a charged message that must not be repeated, and reports false if it has.
func (o *outlet) maySendAgain(m *message.Message) bool {
	accounts := o.sender.Accounts
	switch {
	case m.IsRepeat() && m.Flags.Has(envelope.FlagOnce):
		accounts.DropCharged(message.DropUnconfirmed, remote.ErrPeerRemoved, *m)
	case m.Failures >= maxOwners:
		accounts.DropCharged(message.DropPoison, errPoison, *m)
	default:
		return true
	}
	return false
}

// bind makes the window lead to a destination. A recall must have allowed the route to proceed. If the
// link has closed since then, the window stays, and the next recall takes its messages.
func (o *outlet) bind(to Destination) *window {
	old := o.window
	if old != nil && old.to == to && (!old.peer.link.IsClosed() || old.hasUnhandled()) {
		return old
	}
	p := o.sender.peerAt(to.Home)
	w := &window{peer: p, to: to, shard: o.shard, isAway: to.Home != o.sender.Self, resumes: true}
	w.stream = channel.NewStream(p.link, uint64(uint32(o.shard)))
	if old != nil {
		old.retire(w)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.windows[o.shard], o.window = w, w
	return w
}

// retire ends the use of a window that has only handled asks left. Those stay with its peer.
func (w *window) retire(successor *window) {
	p := w.peer
	p.mu.Lock()
	defer p.mu.Unlock()
	for m := range w.all {
		w.remove(m)
	}
	delete(p.windows, w.shard)
	if successor.peer == p { // an ask that has been given up may still be on its way
		successor.stream = w.stream
	}
}

// notify sends a record behind the shard's last message to a node.
func (o *outlet) notify(to member.ID, record []byte) {
	w := o.window
	if w == nil || w.to.Home != to || w.peer.link.IsClosed() {
		o.sender.Links.Link(to).First().Put(uint64(uint32(o.shard)), record, nil)
		return
	}
	w.peer.mu.Lock()
	defer w.peer.mu.Unlock()
	w.stream.Put(record)
}

// inspect calls f with the window under its lock, if there is one.
func (o *outlet) inspect(f func(w *window)) {
	if w := o.window; w != nil {
		w.peer.mu.Lock()
		defer w.peer.mu.Unlock()
		f(w)
	}
}

// takeOut removes the unsettled messages that match from the window, oldest first. They stay charged.
func (o *outlet) takeOut(match func(*Pending) bool) (out []*Pending) {
	o.inspect(func(w *window) {
		for m := range w.all {
			if match(m) {
				out = append(out, m)
				w.peer.removeLocked(m)
			}
		}
	})
	return out
}
