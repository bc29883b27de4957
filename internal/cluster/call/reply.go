package call

import (
	"fmt"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/cluster/channel"
	"github.com/troupe-go/troupe/wire"
)

// ErrReplyLost is documented in package troupe.
const ErrReplyLost = actor.Error("troupe: the answer could not be sent")

const (
	// tinyReply is no larger than the error that would replace it, so it is always sent. The asking
	// node bounds the number of such replies, because it stops asking when it gets no acknowledgements.
	tinyReply = 256
	// smallReply is the size up to which a reply never waits. The runtime sends such replies while
	// it holds locks.
	smallReply = 8 << 10

	largeLimit = 128 << 20 // the unacknowledged bytes of a link above which large replies wait
	smallLimit = largeLimit + 16<<20

	roomWait  = 10 * time.Second
	roomPoll  = 2 * time.Millisecond
	silentFor = 3 * time.Second // a peer that has acknowledged nothing for this long will make no room
)

// Replies sends the replies of one component within the limits on their size and their backlog.
type Replies struct {
	CheckSize func(bytes int) error // refuses a reply above Config.MaxFrame
	MaxSize   int                   // that limit
	Lost      func()                // counts a reply that an error has replaced
}

// Send sends a reply. If that is too large or the asking node has not taken its earlier replies,
// the ask fails with ErrReplyLost instead. A large result first waits for room, which slows its
// actor to the pace of the link.
//
// The reply is head, which has at most MaxHead bytes, followed by body.
func (r *Replies) Send(to *channel.Channel, kind Kind, token uint64, head, body []byte) {
	if size := len(head) + len(body); size > tinyReply {
		if cause := r.admit(to.Link(), kind, size); cause != nil {
			r.Lost()
			kind, head, body = Unanswered, nil, wire.AppendError(nil, lostReply(kind, cause))
		}
	}
	var space [HeaderSize + MaxHead]byte
	to.Put(token, append(AppendHeader(space[:0], kind, token), head...), body)
}

// MaxHead is the size of the longest head of a CBOR item.
const MaxHead = 9

func lostReply(kind Kind, cause error) error {
	err := fmt.Errorf("%w: %w", ErrReplyLost, cause)
	if kind == Value {
		return actorhook.Fated(err, actor.Handled)
	}
	return err
}

// admit returns the reason why a reply cannot be queued, or nil.
func (r *Replies) admit(l *channel.Link, kind Kind, size int) error {
	limit, patience := smallLimit+r.MaxSize, time.Duration(0)
	if size > smallReply {
		if err := r.CheckSize(size); err != nil {
			return err
		}
		limit = largeLimit
	}
	if size > smallReply && kind == Value {
		patience = roomWait
	}
	for waited := time.Duration(0); l.Queued() >= limit; waited += roomPoll {
		if waited >= patience || l.Silence() >= silentFor {
			return fmt.Errorf("%d bytes of replies wait for %s", l.Queued(), l.Peer())
		}
		time.Sleep(roomPoll)
	}
	return nil
}
