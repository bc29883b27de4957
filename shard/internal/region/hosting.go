package region

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A hosting is one tenure of a shard on this node, from the Host action until its entities have ended.
// It has two waits, each with a timeout. At the start, it waits for the previous host's backlog. In a
// handoff, it waits for the markers of the nodes that have sent to it. It has these invariants:
//
//   - It drains only after both waits have ended, so that the messages of each sender keep their order.
//   - Its epoch is above every one that has ended on this node.
type hosting struct {
	tenure protocol.Tenure

	stage    stage
	since    time.Time // when the stage began
	deadline time.Time // of the stages awaitingMarkers and draining

	previousHost    member.ID // the node whose backlog it waits for; zero once it is open
	backlogDeadline time.Time

	attempt protocol.Epoch // the latest handoff that a marker or a command has named
	marked  []member.ID    // the nodes whose markers for that handoff have arrived
	missing []member.ID    // the nodes whose markers it still waits for
}

type stage uint8

const (
	running         stage = iota
	awaitingMarkers       // it has got HandOff, and its entities still run
	draining              // its entities stop gracefully, which cannot be undone
	cancelled             // its entities stop at once
)

// startHosting makes the shell host a shard.
func startHosting(now time.Time, a protocol.Assignment, n *node) *hosting {
	h := &hosting{tenure: a.Tenure, since: now}
	if a.Previous != n.self && n.members.lives(a.Previous) {
		h.previousHost, h.backlogDeadline = a.Previous, now.Add(n.set.BacklogTimeout)
	}
	n.out.do(Host{Shard: a.Shard, Epoch: a.Epoch, Await: h.previousHost})
	return h
}

func (h *hosting) isOpen() bool { return h.previousHost.IsZero() }

// isStopping reports whether the shard's entities have been told to stop.
func (h *hosting) isStopping() bool { return h.stage == draining || h.stage == cancelled }

func (h *hosting) needsTick() bool { return !h.isOpen() || h.stage == awaitingMarkers }

// describe returns the entry for a report.
func (h *hosting) describe() protocol.Hosted {
	return protocol.Hosted{Tenure: h.tenure, Draining: h.isStopping()}
}

// open ends the wait for the backlog, and makes the shell deliver the messages that it has held.
func (h *hosting) open(out *outbox) {
	if !h.isOpen() {
		h.previousHost = member.ID{}
		out.do(Open{Shard: h.tenure.Shard, Epoch: h.tenure.Epoch})
	}
}

// shortenBacklogWait makes the wait for the backlog end by the given time.
func (h *hosting) shortenBacklogWait(by time.Time) {
	if h.backlogDeadline.After(by) {
		h.backlogDeadline = by
	}
}

// awaitMarkers takes HandOff, and begins to wait for those senders' markers that have not arrived yet.
func (h *hosting) awaitMarkers(now time.Time, attempt protocol.Epoch, senders []member.ID, n *node) {
	h.followAttempt(attempt)
	h.stage, h.since, h.deadline = awaitingMarkers, now, now.Add(n.set.MarkTimeout)
	h.missing = slices.DeleteFunc(slices.Clone(senders), func(id member.ID) bool {
		return slices.Contains(h.marked, id) || !n.members.lives(id)
	})
}

// mark takes a sender's marker, which can arrive before HandOff.
func (h *hosting) mark(from member.ID, attempt protocol.Epoch) {
	h.followAttempt(attempt)
	if h.attempt == attempt && !slices.Contains(h.marked, from) {
		h.marked = append(h.marked, from)
		h.missing = slices.DeleteFunc(h.missing, func(id member.ID) bool { return id == from })
	}
}

// followAttempt turns to a later handoff. The markers of an abandoned one do not count for it, because
// their senders have sent more messages since.
func (h *hosting) followAttempt(attempt protocol.Epoch) {
	if h.attempt.Less(attempt) {
		h.attempt, h.marked = attempt, nil
	}
}

// abandonHandoff keeps the shard running, if its entities have not been told to stop.
func (h *hosting) abandonHandoff() {
	if h.stage == awaitingMarkers {
		h.stage, h.missing = running, nil
	}
}

// stopWaiting makes the shard ready to drain without a handoff, because no other node can take it.
func (h *hosting) stopWaiting(out *outbox) {
	h.stage, h.missing = awaitingMarkers, nil
	h.open(out)
}

// forgetCrashed stops waiting for nodes that have crashed.
func (h *hosting) forgetCrashed(crashed []member.ID, out *outbox) {
	h.missing = slices.DeleteFunc(h.missing, func(id member.ID) bool { return slices.Contains(crashed, id) })
	if slices.Contains(crashed, h.previousHost) {
		h.open(out)
	}
}

// expire ends the waits whose time is over.
func (h *hosting) expire(now time.Time, out *outbox) {
	if h.stage == awaitingMarkers && len(h.missing) > 0 && !now.Before(h.deadline) {
		out.emit(MarkersMissing{Shard: h.tenure.Shard, From: h.missing})
		h.missing = nil
	}
	if !h.isOpen() && !now.Before(h.backlogDeadline) {
		out.emit(BacklogMissing{Shard: h.tenure.Shard, From: h.previousHost})
		h.open(out)
	}
}

// isReadyToDrain reports whether a shard that is being handed off has all the messages sent to it.
func (h *hosting) isReadyToDrain() bool {
	return h.stage == awaitingMarkers && len(h.missing) == 0 && h.isOpen()
}

// drain stops the entities gracefully.
func (h *hosting) drain(now time.Time, n *node) {
	h.stage, h.since, h.deadline = draining, now, now.Add(n.set.HandOffTimeout)
	n.out.do(Drain{Shard: h.tenure.Shard, Epoch: h.tenure.Epoch, Deadline: h.deadline})
}

// cancel stops the entities at once.
func (h *hosting) cancel(now time.Time, out *outbox) {
	h.stage, h.since, h.previousHost = cancelled, now, member.ID{}
	out.do(Kill{Shard: h.tenure.Shard})
}

// why returns what the hosted shard waits for.
func (h *hosting) why() (waits []member.Wait) {
	if !h.isOpen() {
		waits = append(waits, member.Wait{
			What: protocol.WaitHandOver, Since: h.since, Until: h.backlogDeadline,
			Why: "it opens here when the previous host has sent its backlog",
			On:  member.Blockers([]member.ID{h.previousHost}, "has not finished sending its backlog"),
		})
	}
	switch h.stage {
	case running:
	case awaitingMarkers:
		waits = append(waits, member.Wait{
			What: protocol.WaitHandOver, Since: h.since, Until: h.deadline,
			Why: "it is handed over, and its entities stop when the last messages of all nodes have come",
			On:  member.Blockers(h.missing, "has not marked its last message"),
		})
	case draining:
		waits = append(waits, member.Wait{
			What: protocol.WaitEnd, Since: h.since, Until: h.deadline,
			Why: "it is being handed off, and its entities are stopping",
			Act: "wait for the handoff timeout; then inspect the entities named in the log, or stop this process",
		})
	case cancelled:
		waits = append(waits, member.Wait{
			What: protocol.WaitEnd, Since: h.since,
			Why: "its entities were cancelled and are finishing their current message",
			Act: "see what the entities that the log names are doing, or end this process",
		})
	}
	return waits
}
