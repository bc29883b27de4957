package inbound

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/call"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/message"
	"github.com/troupe-go/troupe/wire"
)

// A Request is the owner's only record of a message. It is the message's receipt in the mailbox, and
// the [wire.Replier] of an ask.
//
// The holder of the message owns flags. The reply can come from any goroutine, so ask.Answered decides
// which record is the last.
type Request struct {
	*message.Tag
	ask    call.Ask
	peer   *Peer
	origin *member.ID // nil if the peer is the original sender
	number uint64
	end    actorhook.Distant[[]byte] // has the deadline, and is the end of the ask after BytesReply
	shard  int32
	place  int32 // in Peer.open
	flags  envelope.Flags
}

// Replier returns q if it is an ask, and otherwise nil.
func (q *Request) Replier() wire.Replier {
	if q.flags.Has(envelope.FlagAsk) {
		return q
	}
	return nil
}

// Track takes the tracker of the decoded message, before that reaches a mailbox. It restores what the
// sender knew about the ask, and begins the reports of its stage.
func (q *Request) Track(t askstate.Tracker) {
	if t.IsZero() {
		return
	}
	if q.flags.Has(envelope.FlagEntity) {
		t.SetManagedAsker()
	}
	if q.flags.Has(envelope.FlagStarted) {
		t.Advance(askstate.StageRunning)
	}
	q.ask.Tracker = t
	q.peer.follower.Follow(&q.ask)
}

// Identity returns what names the message in each redelivery. ok is false if it is never redelivered.
func (q *Request) Identity() (sender member.ID, shard int, number uint64, ok bool) {
	sender = q.peer.id
	if q.origin != nil {
		sender = *q.origin
	}
	return sender, int(q.shard), q.number, !q.flags.Has(envelope.FlagOnce)
}

// IsRepeat implements message.Request.
func (q *Request) IsRepeat() bool { return q.flags.Has(envelope.FlagRepeat) }

// Requeued marks the message as possibly applied; see actorhook.Deferred.Requeue.
func (q *Request) Requeued() { q.flags |= envelope.FlagRepeat }

// Doubt marks a request whose host has lost the shard, because its sender may have sent it to the next owner.
func (q *Request) Doubt() {
	if !q.flags.Has(envelope.FlagOnce) {
		q.Requeued()
	}
}

// Handled implements extension.Receipt. The reply to an ask has settled it already.
func (q *Request) Handled() {
	if !q.ask.Answered.Load() {
		q.peer.close(q)
		call.Put(q.ask.From, envelope.KindHandled, q.ask.Token, nil)
	}
}

// Return implements message.Request. All returns use one channel and one stream, because a sender that
// saw a later one first would resume with that message.
func (q *Request) Return() {
	if q.ask.Answered.Swap(true) {
		return
	}
	flags := q.flags & envelope.FlagRepeat
	if q.ask.Tracker.Started() {
		flags |= envelope.FlagStarted
	}
	q.peer.giveBack(q, flags != 0)
	var header [call.HeaderSize]byte
	q.ask.From.Link().First().Put(0, call.AppendHeader(header[:0], envelope.KindReturned, q.ask.Token), []byte{byte(flags)})
}

// IsOrphaned reports whether nobody would send the message again after a return. That is so if its
// sender is gone, or if a handler has replied to it and has then stashed it.
func (q *Request) IsOrphaned() bool {
	return q.ask.Answered.Load() || q.peer.isOrphaned(int(q.shard))
}

// Adopt makes m, whose request is q, a message of this node. It keeps its identity for deduplication.
func (q *Request) Adopt(m *message.Message) {
	if q.peer.isGone() {
		q.ask.Tracker.Abandon() // nobody waits for the reply
		if q.origin != nil {    // the sender may have been a custodian, whose standby sends the message too
			q.Doubt()
		}
	}
	sender, _, number, _ := q.Identity()
	m.Request = nil
	m.History = message.History{Origin: &sender, Number: number, Flags: q.flags & (envelope.FlagOnce | envelope.FlagRepeat)}
	q.Handled()
}

// Deadline returns when the asker gives up.
func (q *Request) Deadline() (time.Time, bool) { return q.end.DeadlineOf(0) }

// TimeLimit saves the decoder a reading of the clock; see actorhook.Distant.
func (q *Request) TimeLimit() (deadline time.Time, left time.Duration) {
	return q.ask.Tracker.TimeLimit()
}

// Reply implements wire.Replier.
func (q *Request) Reply(payload []byte) error { return q.answer(call.Value, nil, payload) }

// Answer implements wire.Replier.
func (q *Request) Answer(err error) error {
	return q.answer(call.Error, nil, wire.AppendError(nil, err))
}

// Fail implements wire.Replier.
func (q *Request) Fail(err error) error {
	return q.answer(call.Unanswered, nil, wire.AppendError(nil, err))
}

// answer never fails: if the reply cannot be sent, the asker gets an error, and the drop is counted.
func (q *Request) answer(kind call.Kind, head, body []byte) error {
	if !q.ask.Answered.Swap(true) {
		q.peer.close(q)
		q.peer.replies.Send(q.ask.From, kind, q.ask.Token, head, body)
	}
	return nil
}
