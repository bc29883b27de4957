package membership

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/cluster/downing"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
	"github.com/troupe-go/troupe/internal/cluster/verdict"
)

const (
	readAtRest    = 3 * time.Second
	readInTrouble = time.Second
	readToStart   = 250 * time.Millisecond // while a new member waits for verdicts

	// evidenceLasts is how long a join, or a report of silence, counts unless it is repeated.
	evidenceLasts = 1500 * time.Millisecond
	// writerFirst is how long a reader leaves it to the writer of a verdict to gossip it. Versions
	// that many members make at once take longer to converge.
	writerFirst = 1500 * time.Millisecond
	// catchUpTurn separates the first few members that would write a removal that the log lacks.
	catchUpTurn  = 500 * time.Millisecond
	catchUpTurns = 6
)

// removals keeps the verdict log and gossip in step. It collects this node's reasons to remove
// members, which only choose whom to propose: safety does not depend on them.
type removals struct {
	cluster member.ClusterID
	self    member.ID
	log     *verdict.Log

	decision decision    // of the resolver
	silent   []member.ID // by fast failover
	silentAt time.Time
	joins    []heldJoin // at most one for each member
	unlogged []deadline // members that are out by gossip, as after a down by hand, and when to write that

	proposed      []member.ID
	proposedSince time.Time
}

// A heldJoin waits for the verdict on the joiner's predecessor.
type heldJoin struct {
	predecessor member.ID
	join        gossip.Received
	at          time.Time
}

type deadline struct {
	id member.ID
	at time.Time
}

// names reports whether the log names a member. r may be nil.
func (r *removals) names(id member.ID) bool { return r != nil && r.log.Names(id) }

// ownRemoval returns why this node must stop, or "".
func (r *removals) ownRemoval() string {
	switch {
	case r.log.Names(r.self):
		return "the cluster has removed this node, because it was silent, unreachable, replaced or downed by hand: restart it to join again"
	case r.log.Overruled():
		return "the store has lost the verdict of this side of a partition, and has recorded that of the other: restart this node to join again"
	case r.log.Expired():
		return "a verdict has expired before this node read it, so the cluster may have removed it: restart it to join again"
	default:
		return ""
	}
}

// annotate adds this node's position in the log to the messages that carry it.
func (r *removals) annotate(packets []gossip.Packet, v *member.View) {
	for i, p := range packets {
		switch msg := p.Msg.(type) {
		case gossip.Heartbeat:
			if msg.Verdicts = r.log.Highest(); msg.Verdicts > 0 {
				packets[i].Msg = msg
			}
		case gossip.Welcome:
			msg.Verdicts = r.log.Summarize(v.Members)
			msg.Verdicts.Awaited = r.awaited()
			packets[i].Msg = msg
		default:
		}
	}
}

// observe notes the members that gossip has taken out. The log must name each that has not exited.
// Otherwise it could still write a verdict, and the members that it witnesses could never forget it.
func (r *removals) observe(now time.Time, v *member.View, events []gossip.Event) {
	for _, e := range events {
		switch e := e.(type) {
		case gossip.MemberChanged:
			if e.Member.Status == member.Down {
				r.noteUnlogged(e.Member.ID, now.Add(catchUpDelay(v)))
			}
		case gossip.MemberRemoved:
			if end, final := v.End(e.Member.ID); final && end != member.Exited {
				r.noteUnlogged(e.Member.ID, now.Add(catchUpDelay(v)))
			}
		default:
		}
	}
}

// awaited returns the members that gossip has taken out, and on which this node has read no verdict.
func (r *removals) awaited() (ids []member.ID) {
	for _, d := range r.unlogged {
		if !r.names(d.id) {
			ids = append(ids, d.id)
		}
	}
	return ids
}

// catchUpDelay returns how long this node leaves a removal that the log lacks to the members before it.
func catchUpDelay(v *member.View) time.Duration {
	rank := 0
	for _, m := range v.Members {
		if m.ID == v.Self || rank == catchUpTurns {
			break
		}
		if m.Status == member.Up && v.Reachable(m.ID) {
			rank++
		}
	}
	return time.Duration(rank) * catchUpTurn
}

func (r *removals) noteUnlogged(id member.ID, due time.Time) {
	isNoted := slices.ContainsFunc(r.unlogged, func(d deadline) bool { return d.id == id })
	if id != r.self && !r.names(id) && !isNoted {
		r.unlogged = append(r.unlogged, deadline{id, due})
	}
}

// downedByHand proposes a member without delay, because it may be about to write its own verdict.
func (r *removals) downedByHand(v *member.View, at member.Address) {
	if m, found := v.At(at); found {
		r.noteUnlogged(m.ID, time.Time{})
	}
}

func (r *removals) holdJoin(now time.Time, predecessor member.ID, join gossip.Received) {
	r.joins = slices.DeleteFunc(r.joins, func(h heldJoin) bool { return h.predecessor == predecessor })
	r.joins = append(r.joins, heldJoin{predecessor, join, now})
}

// releaseJoins returns the joins whose verdicts have come, and forgets those that are no longer repeated.
func (r *removals) releaseJoins(now time.Time) (released []gossip.Received) {
	r.joins = slices.DeleteFunc(r.joins, func(h heldJoin) bool {
		if r.names(h.predecessor) {
			released = append(released, h.join)
			return true
		}
		return now.Sub(h.at) >= evidenceLasts
	})
	return released
}

// unapplied returns the members that the log names, that gossip has not downed, and that have been
// unreachable since a time. Only members of this data center can be unreachable.
//
// A member that was named for a few seconds of silence, and could not be fenced, must not be downed
// sooner than the resolver would do it. The margin is only long enough from then on.
func (r *removals) unapplied(v *member.View, h *history, since time.Time) (due []member.ID) {
	for _, id := range v.Unreachable {
		if member.Lives(v, id) && r.names(id) && !h.unreachableSince(v, id).After(since) {
			due = append(due, id)
		}
	}
	return due
}

// mayPropose reports whether this node may write a verdict. One that is Exiting or Down may have been
// removed without one. One that has never been Up could remove members that it cannot replace.
func mayPropose(v *member.View) bool {
	self, _ := v.SelfMember()
	return self.UpNumber != member.NeverUp && self.Status != member.Exiting && self.Status != member.Down
}

// settle reports whether the resolver's decision has its answer, and which. applyAfter is how long
// other members take to apply a verdict that they read.
func (r *removals) settle(now time.Time, v *member.View, established bool, applyAfter time.Duration) (won, settled bool) {
	d := &r.decision
	isLogged := !slices.ContainsFunc(d.down, func(id member.ID) bool { return !r.names(id) })
	switch {
	case d.turn == noDecision, d.turn == awaited:
		return false, false
	case d.turn == refused, !mayPropose(v):
	case established && isLogged:
		won = true
	case isLogged && d.giveUpAt.IsZero():
		d.giveUpAt = now.Add(applyAfter + downing.AskWithin)
		return false, false
	case !timing.Due(d.giveUpAt, now), r.log.Open(): // If this node stopped now, its write could still remove the others.
		return false, false
	}
	r.decision = decision{}
	return won, true
}

// overdueAt returns when this node must pause because it cannot give up yet, or zero.
func (r *removals) overdueAt() time.Time { return r.decision.giveUpAt }

// requests returns the requests that are due, and when to call it again.
func (r *removals) requests(now time.Time, v *member.View, established, awaitsVerdicts bool) ([]verdict.Request, time.Time) {
	r.unlogged = slices.DeleteFunc(r.unlogged, func(d deadline) bool { return r.names(d.id) })
	r.proposed = r.decision.wanted(now)
	isOverruled := func(m member.Member) bool { return m.Status != member.Down && r.names(m.ID) }
	switch {
	case established:
		r.proposed = append(r.proposed, r.evidence(now)...)
	case awaitsVerdicts && !slices.ContainsFunc(v.Members, isOverruled): // No other member may be left to write them.
		r.proposed = append(r.proposed, r.overdueVerdicts()...)
	}
	if len(r.proposed) == 0 {
		r.proposedSince = time.Time{}
	} else if r.proposedSince.IsZero() {
		r.proposedSince = now
	}
	readEvery := readAtRest
	switch {
	case awaitsVerdicts:
		readEvery = readToStart
	case len(v.Unreachable) > 0 || len(r.unlogged) > 0:
		readEvery = readInTrouble
	}
	due, wake := r.log.Next(now, r.proposed, mayPropose(v), readEvery)
	if now.Before(r.decision.giveUpAt) {
		wake = timing.Earliest(wake, r.decision.giveUpAt)
	}
	return due, wake
}

// evidence lists the members that fast failover, a successor or gossip wants the log to name.
func (r *removals) evidence(now time.Time) (wanted []member.ID) {
	if now.Sub(r.silentAt) < evidenceLasts {
		wanted = append(wanted, r.silent...)
	}
	for _, h := range r.joins {
		wanted = append(wanted, h.predecessor)
	}
	return slices.DeleteFunc(append(wanted, r.overdueVerdicts()...), r.names)
}

// overdueVerdicts lists the members that are out by gossip, and that it is this node's turn to write to the log.
func (r *removals) overdueVerdicts() (wanted []member.ID) {
	for _, d := range r.unlogged {
		if !r.log.CurrentAt().Before(d.at) { // Gossip is often ahead of this node's reading.
			wanted = append(wanted, d.id)
		}
	}
	return wanted
}

// waits reports a proposal that the store has not taken yet. r may be nil.
func (r *removals) waits() []member.Wait {
	if r == nil || len(r.proposed) == 0 {
		return nil
	}
	return []member.Wait{{
		What: member.WaitVerdict, Since: r.proposedSince,
		Why: "this node proposes to remove members, and waits for the store to record that verdict",
		On:  member.Blockers(r.proposed, "is not named in the verdict log yet"),
		Act: "if it lasts, see that the store can be reached from here and takes writes",
	}}
}
