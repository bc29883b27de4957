package inbox

import (
	"hash/crc32"
	"strconv"
	"strings"
	"sync/atomic"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/wire"
)

// A frame is a wake-up or, if ReplyTo is set, a reply. Question and Declared are for [peers].
type frame struct {
	Type    string
	Entity  []byte
	Due     int64
	ReplyTo string
	Reply   []byte

	Question *method `cbor:",omitempty"`
	Declared *method `cbor:",omitempty"`

	Cancelled *cancellation  `cbor:",omitempty"` // of a reminder of Entity
	First     *handedMessage `cbor:",omitempty"` // of Entity's inbox

	WakeUps []wakeUp     `cbor:",omitempty"` // see sharedScan
	Summary *scanSummary `cbor:",omitempty"`
}

// A link exchanges frames with other nodes. A lost frame is made up for by polling.
type link struct {
	service *Service
	node    *troupe.Node // nil without a network
	start   func() error // calls open once
	port    *mux.Port
	frames  *wire.Value[frame]
	asks    syncmap.Map // reply address to chan []byte
	asked   atomic.Uint64
}

func (l *link) open() (err error) {
	if l.frames, err = wire.NewValue[frame]("frame", nil); err == nil {
		l.port, err = extension.Open(l.node).OpenPort(l.node, "troupe.inbox", l)
	}
	return err
}

func (l *link) send(to troupe.ID, f frame) (sent bool) {
	data, err := l.frames.Append(nil, &f)
	if err != nil || l.port.Send(to, l.port.Lane(crc32.ChecksumIEEE(f.Entity)), data) != nil {
		l.service.drops.Add("link")
		return false
	}
	return true
}

// sendToContacts is send on a node that only calls, which does not know the owner.
func (l *link) sendToContacts(f frame) {
	members, _ := l.service.contacts.Members()
	for _, m := range members {
		l.send(m.ID, f)
	}
}

// Receive implements mux.Handler.
func (l *link) Receive(from troupe.ID, _ peerlink.Lane, payload []byte) {
	_ = l.start() // a frame can arrive before open has stored the port, which an answer needs
	f, _, err := l.frames.Decode(payload)
	if f.Question != nil || f.Declared != nil {
		l.service.peers.receive(from, f)
	} else if f.Summary != nil || len(f.WakeUps) > 0 {
		l.service.scanner.receive(f)
	} else if c := f.Cancelled; c != nil {
		l.service.announced.Add(1)
		l.service.cancelled(f.Type, string(f.Entity), c.Reminder)
		l.send(from, frame{ReplyTo: c.ReplyTo})
	} else if q := l.service.queue(f.Type); err == nil && q != nil && f.First != nil {
		q.receiveFirst(string(f.Entity), f.First)
	} else if err == nil && q != nil {
		q.wake(string(f.Entity), f.Due, false)
	} else if err != nil || !l.resolve(f.ReplyTo, f.Reply) {
		l.service.drops.Add("no recipient")
	}
}

// addressPrefix starts the reply addresses of a node.
func addressPrefix(id troupe.ID) string { return strconv.FormatUint(uint64(id.UID), 16) + "/" }

func (l *link) expect() (address string, replies chan []byte) {
	address, replies = addressPrefix(l.service.node.ID())+strconv.FormatUint(l.asked.Add(1), 16), make(chan []byte, 1)
	if l.service.contacts != nil {
		address += "@" + l.node.ID().Address.String() // no member's view has this node
	}
	l.asks.Store(address, replies)
	return address, replies
}

func (l *link) forget(address string) { l.asks.Delete(address) }

func (l *link) resolve(address string, reply []byte) bool {
	replies, ok := l.asks.LoadAndDelete(address)
	if ok {
		replies.(chan []byte) <- reply
	}
	return ok
}

func (l *link) reply(address string, reply []byte) {
	if address == "" || l.resolve(address, reply) || l.node == nil {
		return
	}
	for _, m := range l.node.View().Members {
		if strings.HasPrefix(address, addressPrefix(m.ID)) {
			l.send(m.ID, frame{ReplyTo: address, Reply: reply})
			return
		}
	}
	l.service.drops.Add("no recipient")
}

// replyUnstored is reply for an answer that polling cannot find, so it also goes to a node that only calls.
func (l *link) replyUnstored(address string, reply []byte) {
	caller, callOnly := returnAddress(address)
	if callOnly && l.node != nil {
		l.send(caller, frame{ReplyTo: address, Reply: reply})
		return
	}
	l.reply(address, reply)
}

// returnAddress returns the call-only node that a reply address names, if any.
func returnAddress(address string) (_ troupe.ID, named bool) {
	prefix, _, _ := strings.Cut(address, "/")
	_, suffix, _ := strings.Cut(address, "@")
	uid, badUID := strconv.ParseUint(prefix, 16, 64)
	node, badNode := member.ParseAddress(suffix)
	return troupe.ID{Address: node, UID: int64(uid)}, badUID == nil && badNode == nil
}

// A reply is stored under replyPrefix and its address: a byte that is 1 for an error, and the
// result or error. The prefix sorts before that of idempotency keys.
const replyPrefix = "ask:"

func encodeReply(data []byte, err error) []byte {
	if err != nil {
		return wire.AppendError([]byte{1}, err)
	}
	return append([]byte{0}, data...)
}

func decodeReply(reply []byte) ([]byte, error) {
	switch {
	case len(reply) == 0:
		return nil, wire.ErrUndecodable
	case reply[0] != 0:
		return nil, wire.DecodeError(reply[1:])
	}
	return reply[1:], nil
}
