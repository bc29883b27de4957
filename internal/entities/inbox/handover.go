package inbox

import (
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/entities/inbox/inboxstate"
	"github.com/troupe-go/troupe/store/driver"
)

// A commit can report that a message of its outbox is the first in its recipient's inbox. The sender's
// node then hands the message to the recipient's, which delivers it without a read. It is stored all the
// same, so a lost copy is found by the scan, and the commit that handles a stale one is refused.

// A handedMessage is a stored message in a frame.
type handedMessage struct {
	ID, Sent int64
	Metadata string `cbor:",omitempty"`
	Data     []byte
}

// delivered has, for groups of entities, the highest ID of a message that a round has taken. A copy with
// a higher ID has not been delivered on this node. Any other is left to a read, because a scan may have
// found it before the copy arrived. Entities share the slots, so a collision only costs that read.
type delivered struct {
	highest [4096]atomic.Int64
}

var deliveredSeed = maphash.MakeSeed()

func (d *delivered) of(entity string) *atomic.Int64 {
	return &d.highest[maphash.String(deliveredSeed, entity)%uint64(len(d.highest))]
}

// add records a message, and reports whether it is certainly new.
func (d *delivered) add(m *driver.Message) bool {
	highest := d.of(m.Entity)
	for old := highest.Load(); old < m.ID; old = highest.Load() {
		if highest.CompareAndSwap(old, m.ID) {
			return true
		}
	}
	return false
}

func (d *delivered) addPage(page *driver.MessagePage) {
	for i := range page.Messages {
		d.add(&page.Messages[i])
	}
}

// committed passes on a message with a receipt.
func (q *Queue) committed(m driver.Message) {
	id, first := m.Receipt.Stored()
	forTaker := !m.Receipt.Order
	m.ID, m.Receipt = id, nil
	switch {
	case id != 0 && forTaker && q.take(m):
	case first && Size(&m) <= maxDirect:
		q.handOver(m)
	default:
		q.wake(m.Entity, m.Due, true)
	}
}

// handOver has the first message of an inbox delivered.
func (q *Queue) handOver(m driver.Message) {
	owner, _ := q.host.Locate(m.Entity)
	if owner.IsZero() || owner == q.service.node.ID() {
		q.dispatcher.hand(&m, true)
		return
	}
	q.service.link.send(owner, frame{Type: m.Type, Entity: []byte(m.Entity), First: &handedMessage{m.ID, m.Sent, m.Metadata, m.Data}})
}

func (q *Queue) receiveFirst(entity string, h *handedMessage) {
	q.dispatcher.hand(&driver.Message{
		Position: driver.Position{ID: h.ID}, Type: q.ring.Type, Entity: entity, Sent: h.Sent, Metadata: h.Metadata, Data: h.Data,
	}, false)
}

// hand has a message delivered by its entity's next round, unless that must read the inbox anyway.
func (d *dispatcher) hand(m *driver.Message, forward bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	in := d.activateLocked(m.Entity)
	if in == nil {
		d.queue.service.drops.Add("busy")
		return
	}
	if forward {
		in.machine.Forward()
	}
	d.handLocked(in, m)
}

// handLocked keeps at most one copy for an inbox. With two, only a read can tell their order.
func (d *dispatcher) handLocked(in *activeInbox, m *driver.Message) {
	if in.handed == nil && d.pages.hasRoom() {
		in.handed = m
		d.pages.reserve(int64(Size(m)))
	} else {
		in.machine.Wake(inboxstate.AtOnce)
	}
	d.stepLocked(in)
}

// A Taker does the work of a new entity's first message on the sender's node, if it returns true. It must
// not block, and must then end the Hold.
type Taker func(m *driver.Message, h *Hold) bool

// Take has f offered this node's immediate messages of a type whose receipt does not ask for their order.
func (s *Service) Take(typ string, f Taker) { s.queue(typ).taker.Store(&f) }

// A Hold keeps a stored message, and those behind it, from being delivered on this node while a
// [Taker] does its work. It must end with exactly one call of Deliver or Recalled. It is only in
// memory, so after a crash the message is delivered as usual.
type Hold struct {
	dispatcher *dispatcher
	inbox      *activeInbox
	message    driver.Message

	// The dispatcher's mutex guards these.
	wanted bool        // this node has stored another message for the entity
	timer  *time.Timer // see OnWanted
}

// OnWanted calls f on a new goroutine once another message waits behind the held one, or after limit.
func (h *Hold) OnWanted(limit time.Duration, f func()) (stop func() bool) {
	h.dispatcher.mu.Lock()
	defer h.dispatcher.mu.Unlock()
	if h.wanted {
		limit = 0
	}
	h.timer = time.AfterFunc(limit, f)
	return h.timer.Stop
}

func (h *Hold) wantLocked() {
	h.wanted = true
	if h.timer != nil && h.timer.Stop() {
		h.timer.Reset(0)
	}
}

func (q *Queue) take(m driver.Message) bool {
	f := q.taker.Load()
	if f == nil {
		return false
	}
	h := q.dispatcher.hold(m)
	if h != nil && !(*f)(&h.message, h) {
		h.Deliver()
	}
	return h != nil
}

// hold returns nil if a round may have read the message. Holds take at most half of the active inboxes.
func (d *dispatcher) hold(m driver.Message) *Hold {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.inboxes[m.Entity] != nil || len(d.inboxes) >= maxReaders/2 || d.queue.service.delivered.of(m.Entity).Load() >= m.ID {
		return nil
	}
	h := &Hold{dispatcher: d, inbox: d.activateLocked(m.Entity), message: m}
	h.inbox.hold = h
	h.inbox.machine.Hold()
	return h
}

// Recall returns what deletes the message.
func (h *Hold) Recall() driver.Recall {
	return driver.Recall{Type: h.message.Type, Entity: h.message.Entity, ID: h.message.ID}
}

// Deliver ends the hold, and has the message delivered.
func (h *Hold) Deliver() {
	d, in := h.dispatcher, h.inbox
	d.mu.Lock()
	defer d.mu.Unlock()
	in.hold = nil
	in.machine.Release()
	in.machine.Forward()
	d.handLocked(in, &h.message)
}

// Recalled ends the hold of a message that is deleted.
func (h *Hold) Recalled() {
	d, in := h.dispatcher, h.inbox
	d.mu.Lock()
	defer d.mu.Unlock()
	in.hold = nil
	in.machine.Release()
	d.stepLocked(in)
}
