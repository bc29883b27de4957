package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/shard/internal/budget"
	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/transfer"
)

// A redelivery keeps the messages that this node has sent to one shard until the owner acknowledges
// them, and sends them again after a link failure or a change of owner (ADR 21). It sends on the link,
// refunds the budget, and only reads the route. The slot's lock guards it.
//
// Invariants:
//
//   - A message keeps its number in every redelivery, so an owner can deduplicate it.
//   - A kept message is charged to the budget. It leaves through release, exactly once, which refunds
//     it and reports it as dropped if it was given up.
//   - An ask of this node stays until it has ended, even if it is acknowledged, because the owner
//     may crash before it replies.
//   - While Resending reports true, the slot sends no new message.
type redelivery struct {
	window.Out[unacked] // numbers and stores the messages
	link                *link
	route               *route
	budget              *budget.Budget
	env                 redeliveryEnv

	owners     *ownerLog // the latest owner; nil before the first
	swept      uint64    // the highest number that sweep has seen
	questioned time.Time // when the oldest unanswered question was sent; zero if there is none
	entrusted  uint64    // other nodes have custody of the messages up to this number
	stranding  stranding
}

// A redeliveryEnv is what a redelivery needs of its router.
type redeliveryEnv interface {
	// awaits reports whether an ask of this node still waits for its reply.
	awaits(correlation uint64) bool
	// hasFailed reports whether a former owner may have crashed.
	hasFailed(node troupe.ID) bool
	// dropUnacked makes a dead letter of a message, and fails its ask.
	dropUnacked(m *unacked, why Drop, err error)
}

// A numbered is a kept message with its number and its state in the window.
type numbered = window.Kept[unacked]

// maxOwners limits how many owners may fail with a message, in case it crashes them.
const maxOwners = 10

// add numbers and keeps a charged message that goes to a destination.
func (r *redelivery) add(to *destination, m unacked) (number, after uint64) {
	r.owners = r.owners.extend(to.home)
	m.firstOwner = r.owners
	if m.ownAsk() {
		m.ask.owner = r.owners
	}
	return r.Add(to.epoch, m)
}

// isPoison reports whether k may have crashed its owners.
func (r *redelivery) isPoison(k *numbered) bool {
	return k.Before >= maxOwners && !k.Handled && k.Item.firstOwner.failures(r.env.hasFailed) >= maxOwners
}

// send numbers a charged message, sends it for the first time and keeps it. After an error the
// message is not kept, and the caller still has to refund it.
func (r *redelivery) send(to *destination, m unacked) (number uint64, err error) {
	if m.pending() != nil {
		m.frame[envelope.AtFlags] |= envelope.FlagStatus | envelope.AskFlags(m.ask.tracker)
	}
	number, after := r.add(to, m)
	err = r.link.send(to.home, m.addressed(to.epoch, number, after), m.tag)
	if err != nil {
		r.Undo()
	}
	return number, err
}

// release refunds a message that is leaving the window. A non-empty why means that it is given up.
func (r *redelivery) release(k *numbered, why Drop, err error) {
	r.budget.GiveTo(k.Item.account, k.Item.size)
	if k.Item.cancellable() && r.route.target != nil {
		r.link.sendStatus(r.route.target.home, envelope.Cancel, k.Number)
	}
	if why != "" && !k.Handled {
		r.env.dropUnacked(&k.Item, why, err)
	}
	k.Item.recycle()
}

// remove releases one message and takes it out of the window. k may be nil.
func (r *redelivery) remove(k *numbered, why Drop, err error) {
	if k != nil {
		r.release(k, why, err)
		r.Let(k.Number)
	}
}

// removeAll is remove for all messages that match.
func (r *redelivery) removeAll(why Drop, err error, match func(*numbered) bool) {
	r.Release(func(k *numbered) bool {
		matches := match(k)
		if matches {
			r.release(k, why, err)
		}
		return matches
	})
}

// ended reports whether k is an ask of this node that was answered, was cancelled or has timed out.
func (r *redelivery) ended(k *numbered) bool {
	return k.Item.ownAsk() && !r.env.awaits(k.Item.ask.correlation)
}

// trim removes the ended asks at the front of the window. They need no acknowledgement.
func (r *redelivery) trim() {
	for k := r.First(); k != nil && r.ended(k); k = r.First() {
		r.remove(k, "", nil)
	}
}

// acknowledge removes the messages that an owner has handled, except asks that await their reply.
func (r *redelivery) acknowledge(handled []window.Range) {
	for _, numbers := range handled {
		r.Confirm(numbers, func(k *numbered) (stays bool) {
			if k.Item.ownAsk() && !r.ended(k) {
				k.Item.ask.resent = false
				k.Item.ask.tracker.Advance(askstate.StageNoReply)
				return true
			}
			r.release(k, "", nil)
			return false
		})
	}
}

// isOwner reports whether node is the latest owner that this node knows of.
func (r *redelivery) isOwner(node troupe.ID) bool { return r.owners != nil && r.owners.node == node }

// receive applies a node's acknowledgement or heartbeat, and reports whether resend must follow. Any
// former owner may acknowledge messages, but only the current one can request them again.
func (r *redelivery) receive(from troupe.ID, c window.Confirmation) (resend bool) {
	progress := len(c.Done) > 0 || c.Again > 0
	if !progress && !r.isOwner(from) {
		return false
	}
	r.acknowledge(c.Done)
	r.forgetQuestion()
	r.Heard(progress)
	to := r.route.target
	resend = c.Again > 0 && to != nil && to.home == from && to.epoch == c.Epoch
	if resend {
		r.Again(c.Again)
	}
	return resend
}

// receiveStatus applies an owner's report that asks are queued or running. It cancels the queued ones
// that have ended meanwhile.
func (r *redelivery) receiveStatus(from troupe.ID, kind byte, numbers []uint64) {
	var ended []uint64
	for _, n := range numbers {
		r.claim(n, from)
		switch k := r.Get(n); {
		case k == nil && kind == envelope.Queued:
			ended = append(ended, n)
		case k == nil || k.Item.ask == nil:
		case kind == envelope.Running:
			k.Item.ask.reported = true
			k.Item.ask.tracker.Advance(askstate.StageRunning)
		default:
			k.Item.ask.reported = true
			k.Item.ask.tracker.Advance(askstate.StageQueued)
		}
	}
	r.link.sendStatus(from, envelope.Cancel, ended...)
}

// claim records that node has the ask with this number, so that earlier owners owe it no reply.
func (r *redelivery) claim(number uint64, node troupe.ID) {
	k := r.Get(number)
	if k == nil || k.Item.ask == nil || k.Item.ask.owner == nil {
		return
	}
	ask := k.Item.ask
	for ask.owner.node != node && ask.owner.next != nil {
		ask.owner = ask.owner.next
	}
	if ask.owner.node != node { // the report has overtaken the new route
		r.owners = r.owners.extend(node)
		ask.owner = r.owners
	}
}

// follow records a new owner. After a handoff that owner knows what was handled, and is only asked.
// Otherwise all messages must be sent again.
func (r *redelivery) follow(to *destination, handedOff bool) {
	r.owners = r.owners.extend(to.home)
	if handedOff {
		r.Recheck()
	} else {
		r.Moved(to.epoch)
	}
}

// resend gives the messages that the owner lacks to deliver, in order, each with the number of its
// predecessor. It reports false if it must be called again, because deliver had no capacity.
func (r *redelivery) resend(e protocol.Epoch, now time.Time, deliver func(k *numbered, after uint64) error) bool {
	for k, after := r.Next(e); k != nil; k, after = r.Next(e) {
		switch {
		case r.ended(k):
			r.remove(k, "", nil)
		case timing.Due(k.Item.deadline(), now):
			r.remove(k, DropExpired, context.DeadlineExceeded)
		case r.isPoison(k):
			r.remove(k, DropPoison, fmt.Errorf("possible poison message dropped: %w", ErrPoison))
		default:
			if k.Item.ask != nil {
				k.Item.ask.resent = true
			}
			switch err := deliver(k, after); {
			case err == nil:
				r.Sent(k)
			case retryable(err), errors.Is(err, actor.ErrFull):
				return false
			default:
				r.remove(k, DropUnconfirmed, err)
			}
		}
	}
	return true
}

// retransmit sends a kept message to a remote owner, with the time that its asker has left.
func (r *redelivery) retransmit(to *destination, k *numbered, after uint64) error {
	frame := k.Item.addressed(to.epoch, k.Number, after)
	if k.Before > 0 {
		frame[envelope.AtFlags] |= envelope.FlagRepeat
	}
	setRemaining(frame, k.Item.deadline())
	err := r.link.send(to.home, frame, k.Item.tag)
	if err == nil && frame[0] == envelope.Relayed {
		e, _, _ := envelope.Parse(frame)
		r.link.redirect(origin{e.Node, e.Correlation}, to.home)
	}
	return err
}

// sweep runs on each beat. It removes the asks that have ended, and fails those whose reply was lost
// with a former owner (see [ownerLog]). It reports whether an ask has had no status for a whole beat,
// within which a reachable owner would have sent one.
func (r *redelivery) sweep(now time.Time, view *troupe.View, grace time.Duration) (unreported bool) {
	r.removeAll("", nil, r.ended)
	earlier := r.swept
	var lost []uint64
	for k := range r.All {
		r.swept = k.Number
		if !k.Item.ownAsk() {
			continue
		}
		ask, former := k.Item.ask, troupe.ID{}
		if to := r.route.direct.Load(); to != nil && k.Handled && !ask.resent {
			former = ask.owner.lost(view, to.home, now, grace)
		}
		// It takes two beats in a row, because a claim and an acknowledgement use different lanes.
		if ask.suspected && !former.IsZero() {
			r.link.drops.Add(control.DropReplyLost)
			ask.pending.Reject(fmt.Errorf("the reply of former owner %s did not arrive: %w", former, troupe.ErrPeerRemoved))
			lost = append(lost, k.Number)
			continue
		}
		ask.suspected = !former.IsZero()
		unreported = unreported || k.Number <= earlier && ask.tracker.Stage() == askstate.StageUnknown
	}
	for _, n := range lost {
		r.remove(r.Get(n), "", nil)
	}
	return unreported
}

// expire gives up the messages that were sent before a time, if no owner has responded since then.
func (r *redelivery) expire(before time.Time) {
	r.Overdue(before, func(k *numbered) { r.release(k, DropUnconfirmed, ErrUnconfirmed) })
}

// question asks a remote owner which messages it has handled and which it lacks. The answer is exact,
// because the question follows all of them in the lane.
func (r *redelivery) question(to *destination, now time.Time) error {
	first, last, ok := r.Span()
	if !ok {
		return nil
	}
	r.questioned = cmp.Or(r.questioned, now)
	header := r.link.header(envelope.Question, to.epoch, troupe.ID{})
	return r.link.send(to.home, window.AppendQuestion(header, window.Question{First: first, Last: last}), nil)
}

// unanswered reports whether a question has waited for at least d.
func (r *redelivery) unanswered(d time.Duration) bool {
	return timing.Due(r.questioned, time.Now().Add(-d))
}

// forgetQuestion ends the wait for an answer, because it has come or the owner is changing.
func (r *redelivery) forgetQuestion() { r.questioned = time.Time{} }

// reconcile is question for a shard that has moved to this node, which has received what in records.
// It finds the backlog that is missing if the previous host crashed during the handoff.
func (r *redelivery) reconcile(in *window.In) {
	first, last, _ := r.Span()
	handled, missing := in.Asked(first, last)
	r.acknowledge(handled)
	if missing > 0 {
		r.Again(missing)
	}
}

// takeBack follows the end of the shard on this node, where own has recorded this node's messages.
// Those in the backlog were not handled. After a drain all others that arrived were, and must not be
// sent again.
func (r *redelivery) takeBack(own *inbound, drained bool) {
	for _, p := range r.route.backlog.all() {
		if p.receipt != nil && p.receipt.from == own {
			if k := r.Get(p.receipt.number); k != nil {
				k.Returned = true
			}
		}
	}
	r.removeAll("", nil, func(k *numbered) bool { return drained && !k.Returned && k.Number <= own.in.Upto() })
}

// stranding is the progress in finding stranded messages. When the last hosts leave together, their
// shards stop without a new home. A leave must not wait for the messages to those shards, nor must an
// entity that has sent an ask to one.
type stranding struct {
	found bool   // the shard had no staying owner at the last check
	seen  uint64 // the highest number that was sent before the last check
	upto  uint64 // the same for the check before that; these messages are stranded
}

// strand records whether the shard lacks a staying owner. From the second such check in a row, it fails
// the stranded asks and reports true. Tells are kept, because another node may take custody of them.
func (r *redelivery) strand(ownerless bool) bool {
	before := r.stranding
	if !ownerless {
		r.stranding = stranding{}
		return false
	}
	_, sent, _ := r.Span()
	r.stranding = stranding{true, sent, before.seen}
	isOpenAsk := func(k *numbered) bool { return r.stranded(k) && k.Item.pending() != nil && !r.ended(k) }
	r.removeAll(DropUnconfirmed, fmt.Errorf(allHostsLeave, ErrUnconfirmed), isOpenAsk)
	return before.found
}

// stranded reports whether no owner will handle k.
func (r *redelivery) stranded(k *numbered) bool {
	started := k.Item.ask != nil && k.Item.ask.tracker.Started()
	return k.Number <= r.stranding.upto && !k.Handled && !started
}

// settled reports whether a leaving node need not wait for any message up to a number.
func (r *redelivery) settled(upto uint64) bool {
	for k := range r.All {
		if !k.Handled && !r.ended(k) && !r.stranded(k) {
			return k.Number > upto
		}
	}
	return true
}

// adopt numbers a charged message that was never sent, so that it can be entrusted like the others.
func (r *redelivery) adopt(m unacked) {
	n, _ := r.Add(protocol.Epoch{}, m)
	r.Get(n).Returned = true
	r.Again(n)
}

// entrust adds the unacknowledged messages of this leaving node to t, except its own asks, which end
// with it. commit records that other nodes have taken [custody] of them.
func (r *redelivery) entrust(t *transfer.Transfer, self troupe.ID) (commit func()) {
	var last uint64
	for k := range r.All {
		if !k.Handled && !k.Item.endsWithNode() {
			t.Add(r.link.lane, self, k.Item.frame, k.Number, last)
			last = k.Number
		}
	}
	return func() { r.entrusted = last }
}

// abandon empties the window when the node ends. What no other node has in custody is dropped.
func (r *redelivery) abandon() {
	r.removeAll("", nil, func(k *numbered) bool { return k.Number <= r.entrusted && !k.Item.endsWithNode() })
	r.removeAll(DropUnconfirmed, ErrEnded, func(*numbered) bool { return true })
}
