// Package handoff tracks one attempt to move a shard away from its host. The coordinator and the ring
// both use it. It is pure: the caller sends the messages, which package protocol describes.
//
// An attempt has two waits. While it is [Announcing], each region gets BeginHandOff, and must
// acknowledge that it has stopped sending to the host. While it is [Stopping], the host gets HandOff,
// and must confirm with ShardsStopped that the shard's entities have ended.
//
// The first wait times out in [Handoff.Tick], and the caller then forces or abandons the attempt. The
// second has no limit, because the entities may still run. [Handoff.BecameSlow] reports its delay.
//
// The invariant is that the host is told to stop only after each region has acknowledged, has ended,
// or has been given up on.
package handoff

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A Stage is how far a handoff has come. It never goes back.
type Stage uint8

// These are the stages. Stopped and Abandoned are final.
const (
	Announcing Stage = iota // some regions have not acknowledged
	Stopping                // the host has been told to stop the shard
	Stopped                 // the host no longer runs the shard
	Abandoned               // the caller has given up
)

// An Action is what the caller must do after [Handoff.Tick].
type Action uint8

// These are the actions.
const (
	Nothing       Action = iota
	AnnounceAgain        // send BeginHandOff to the regions in Unacknowledged
	AcksTimedOut         // call Force if the host cannot keep the shard, and otherwise Abandon
	StopAgain            // send HandOff to the host
)

// Timeouts are the durations of a handoff.
type Timeouts struct {
	Retry time.Duration // after this time, an unanswered message is repeated
	Ack   time.Duration // the longest wait for acknowledgements
	Stop  time.Duration // after this time, the host counts as slow, but the handoff keeps waiting
}

// A Handoff is the state of one attempt.
type Handoff struct {
	move     protocol.Move
	timeouts Timeouts

	stage          Stage
	unacknowledged member.Set
	marked         member.Set // the regions whose markers the host must wait for
	retryAt        time.Time
	deadline       time.Time // of the current stage
	wasSlow        bool      // BecameSlow has reported it
}

// Begin starts an attempt. The caller must send BeginHandOff to each of the regions.
func Begin(now time.Time, move protocol.Move, regions []member.ID, timeouts Timeouts) *Handoff {
	h := &Handoff{move: move, timeouts: timeouts, retryAt: now.Add(timeouts.Retry), deadline: now.Add(timeouts.Ack)}
	h.unacknowledged = make(member.Set, 0, len(regions))
	for _, id := range regions {
		h.unacknowledged.Add(id)
	}
	h.advance(now)
	return h
}

// Move returns the tenure that ends, its host, and the epoch that identifies this attempt.
func (h *Handoff) Move() protocol.Move { return h.move }

// Home returns where the shard lives until the handoff ends.
func (h *Handoff) Home() protocol.Home {
	return protocol.Home{Tenure: h.move.Tenure, Node: h.move.Host}
}

// Attempt returns the move without its host.
func (h *Handoff) Attempt() protocol.Attempt {
	return protocol.Attempt{Tenure: h.move.Tenure, Next: h.move.Next}
}

// Stage returns how far the handoff has come.
func (h *Handoff) Stage() Stage { return h.stage }

// Deadline returns when the current stage times out.
func (h *Handoff) Deadline() time.Time { return h.deadline }

// Unacknowledged returns the regions that the handoff waits for. It is valid until the next change.
func (h *Handoff) Unacknowledged() member.Set { return h.unacknowledged }

// StopCommand returns the HandOff for the host.
func (h *Handoff) StopCommand(header protocol.Header) protocol.HandOff {
	return protocol.HandOff{Header: header, From: slices.Clone(h.marked), Moves: []protocol.Attempt{h.Attempt()}}
}

// Ack records a region's acknowledgement, and reports whether the host must now be told to stop. It
// ignores an acknowledgement of another attempt.
func (h *Handoff) Ack(now time.Time, region member.ID, ack protocol.Ack) (mustStop bool) {
	if h.stage != Announcing || ack.Next != h.move.Next {
		return false
	}
	if ack.Marked {
		h.marked.Add(region)
	}
	return h.Skip(now, region)
}

// Skip stops waiting for a region that sends no more messages, and reports whether the host must now
// be told to stop. If that region is the host, it may still run the shard.
func (h *Handoff) Skip(now time.Time, region member.ID) (mustStop bool) {
	h.unacknowledged.Remove(region)
	return h.advance(now)
}

// Terminated is Skip for a region that certainly runs nothing any more. The end of a host that was
// told to stop counts as its confirmation.
func (h *Handoff) Terminated(now time.Time, region member.ID) (mustStop bool) {
	if region == h.move.Host {
		h.HostStopped()
	}
	return h.Skip(now, region)
}

// Force gives up on the regions that have not acknowledged. The host must now be told to stop.
func (h *Handoff) Force(now time.Time) {
	h.unacknowledged = nil
	h.advance(now)
}

// Abandon ends an attempt that is not complete.
func (h *Handoff) Abandon() {
	if h.stage != Stopped {
		h.stage = Abandoned
	}
}

// HostStopped records the host's confirmation. It completes the handoff only if the host was told to
// stop, because some regions may otherwise still be sending to it.
func (h *Handoff) HostStopped() {
	if h.stage == Stopping {
		h.stage = Stopped
	}
}

// Tick returns the action that is due.
func (h *Handoff) Tick(now time.Time) Action {
	if h.stage == Announcing && !now.Before(h.deadline) {
		return AcksTimedOut
	}
	if h.stage > Stopping || now.Before(h.retryAt) {
		return Nothing
	}
	h.retryAt = now.Add(h.timeouts.Retry)
	if h.stage == Announcing {
		return AnnounceAgain
	}
	return StopAgain
}

// BecameSlow reports, once, that the host has not stopped the shard in time.
func (h *Handoff) BecameSlow(now time.Time) bool {
	if h.stage != Stopping || h.wasSlow || now.Before(h.deadline) {
		return false
	}
	h.wasSlow = true
	return true
}

// IsSlow reports whether BecameSlow has returned true.
func (h *Handoff) IsSlow() bool { return h.wasSlow }

// advance enters Stopping once no acknowledgement is missing, and reports whether it has just done so.
func (h *Handoff) advance(now time.Time) bool {
	if h.stage != Announcing || len(h.unacknowledged) > 0 {
		return false
	}
	h.stage = Stopping
	h.retryAt, h.deadline = now.Add(h.timeouts.Retry), now.Add(h.timeouts.Stop)
	return true
}
