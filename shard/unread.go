package shard

import (
	"errors"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
)

// Unread stands in a dead letter for a message that its entity's node could not read,
// such as one whose name only a newer version has. Its asker has got Err.
type Unread struct {
	From    troupe.ID // the node that it came from
	Message []byte    // wire name and payload: a wire.Protocol that knows the name decodes it
	Err     error     // why it could not be read here
}

// dropUnread is drop for a parcel without a message. One that its sender keeps has
// had its turn like any other, and is confirmed: all behind it would wait for it otherwise.
func (r *shell[M]) dropUnread(p parcel[M]) {
	why, err := DropMessage, p.unread.Err
	if errors.Is(err, ErrDisagree) {
		why = DropDisagree
	}
	r.discard(p.unread.From, why, err)
	if p.ticket == nil || !p.ticket.repeat {
		err = actor.Fated(err, actor.NotHandled)
	}
	if p.ask != nil {
		_ = p.ask.Fail(err) // which counts what the link does not take
	}
	if p.ticket != nil {
		r.confirms.add(p.ticket)
	}
	r.node.Home().System().Drop(actor.DeadLetter{To: r.Describe(p.id), Message: *p.unread, Reason: actor.Reason(why)})
}
