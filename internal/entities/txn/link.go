package txn

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/transport"
)

// checkEvery is how often a wait for another node looks whether that is still there.
const checkEvery = 250 * time.Millisecond

// A link exchanges frames. Those of one execution stay in order, and those to its own node are not encoded.
type link struct {
	self      troupe.ID
	node      *troupe.Node // nil in a sandbox
	port      func() (*mux.Port, error)
	handle    func(from troupe.ID, f frame)
	dropped   *drops.Log
	answering syncmap.Map // by address: the questions of other nodes that will get a reply
	spare     sync.Pool   // of channels whose only reply has been received

	mu      sync.Mutex
	last    uint64
	pending map[uint64]chan<- *reply
}

// Receive implements mux.Handler.
func (l *link) Receive(from troupe.ID, _ peerlink.Lane, payload []byte) {
	var f frame
	err := frameDecoder.Unmarshal(payload, &f)
	if err != nil {
		l.drop(err)
		return
	}
	if f.Request != nil || f.Nested != nil {
		l.answering.Store(address{from, f.Number}, nil)
	}
	l.deliver(from, f)
}

func (l *link) deliver(from troupe.ID, f frame) {
	if f.Reply == nil {
		l.handle(from, f)
	} else if replies := l.forget(f.Number); replies != nil {
		replies <- f.Reply
	}
}

func (l *link) drop(err error) {
	l.dropped.Warn("a frame of a transaction was dropped", "transaction", "error", err)
}

func (l *link) send(to troupe.ID, execution string, f frame) error {
	if to == l.self {
		l.deliver(to, f)
		return nil
	}
	port, err := l.port()
	if err != nil {
		return err
	}
	data, err := frameEncoder.Marshal(f)
	if err == nil {
		err = port.Send(to, port.Lane(crc32.ChecksumIEEE([]byte(execution))), data)
	}
	if err != nil {
		l.drop(err)
	}
	return err
}

// answer sends a reply, or else the reason why it cannot.
func (l *link) answer(to address, execution string, about Key, r *reply) {
	if to.node != l.self {
		defer l.answering.Delete(to) // last, so that the reply precedes that to a probe
	}
	err := l.send(to.node, execution, frame{Number: to.number, Reply: r})
	if err != nil {
		_ = l.send(to.node, execution, frame{Number: to.number, Reply: unsent(about, err)}) // the asker has a deadline
	}
}

func unsent(about Key, err error) *reply {
	if errors.Is(err, transport.ErrTooLarge) {
		return refusal(rejectAsTooLarge, about, err.Error())
	}
	return refusal(giveWay, about, err.Error())
}

func refusal(r remedy, about Key, reason string) *reply {
	return &reply{Setback: &setback{r, about, reason}}
}

// A question is a frame that needs a reply.
type question struct {
	to        troupe.ID
	execution string
	about     Key
	frame     frame
	done      <-chan struct{}
	ended     <-chan struct{} // like done; may be nil
	interrupt <-chan struct{} // may be nil
	meanwhile func()          // called after each value of interrupt
}

// ask returns nil if done was closed first.
func (l *link) ask(q question) *reply { return l.await(&q, l.pose(&q)) }

// pose sends a question. The caller must then call await.
func (l *link) pose(q *question) chan *reply {
	replies, reused := l.spare.Get().(chan *reply)
	if !reused {
		replies = make(chan *reply, 1)
	}
	q.frame.Number = l.expect(replies)
	if reason := l.unavailable(q.to); reason != "" {
		l.deliver(q.to, frame{Number: q.frame.Number, Reply: refusal(giveWay, q.about, reason)})
	} else if err := l.send(q.to, q.execution, q.frame); err != nil {
		l.deliver(q.to, frame{Number: q.frame.Number, Reply: unsent(q.about, err)})
	}
	return replies
}

func (l *link) await(q *question, replies chan *reply) *reply {
	defer l.forget(q.frame.Number)
	check := l.nextCheck(q.to)
	for {
		select {
		case r := <-replies:
			l.spare.Put(replies)
			return r
		case <-q.interrupt:
			q.meanwhile()
		case <-q.done:
			return nil
		case <-q.ended:
			return nil
		case <-check:
			check = l.nextCheck(q.to)
			if reason := l.unavailable(q.to); reason != "" {
				return refusal(giveWay, q.about, reason)
			}
			l.probe(q.to, q.frame.Number, probe{q.execution, q.about})
		}
	}
}

func (l *link) probe(to troupe.ID, number uint64, p probe) {
	_ = l.send(to, p.Execution, frame{Number: number, Probe: &p}) // it is repeated
}

func (l *link) nextCheck(of troupe.ID) <-chan time.Time {
	if of == l.self {
		return nil
	}
	return time.After(checkEvery)
}

func (l *link) expect(replies chan<- *reply) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last++
	l.pending[l.last] = replies
	return l.last
}

func (l *link) forget(number uint64) chan<- *reply {
	l.mu.Lock()
	defer l.mu.Unlock()
	replies := l.pending[number]
	delete(l.pending, number)
	return replies
}

// unavailable says why a node cannot take part in a transaction, or returns "".
func (l *link) unavailable(id troupe.ID) string {
	if id == l.self {
		return ""
	}
	if id.IsZero() {
		return "its shard has no owner"
	}
	view := l.node.View()
	m, member := view.Member(id)
	if !member || m.Status == troupe.Down || slices.Contains(view.Unreachable, id) {
		return fmt.Sprintf("its node %v is gone or unreachable", id.Address)
	}
	return ""
}

// member returns the node with a UID, or the zero ID.
func (l *link) member(uid int64) troupe.ID {
	if uid == l.self.UID || l.node == nil {
		return l.self
	}
	for _, m := range l.node.View().Members {
		if m.UID == uid {
			return m.ID
		}
	}
	return troupe.ID{}
}
