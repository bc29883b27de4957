package gossip

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
)

// margins records when the downing margin has begun for each removed member that may still run. Package
// margin adds the margin's length.
//
// A margin is the time that a member needs to miss the others and to stop. It begins at the removal,
// because until then some survivor may have answered the member. Once every survivor has reported its
// last answer, the margin begins at the latest of those answers instead.
//
// Invariant: no survivor has answered a heartbeat of a member, or confirmed its membership, since its
// margin began.
type margins struct {
	out      *outbox
	answered map[member.ID]time.Time // when this node last answered each member
	removed  map[member.ID]*removal  // one for each tombstone that does not show a certain end
}

// A removal is what this node knows about a removed member that may have run on.
type removal struct {
	since    time.Time // when its margin began
	hasEnded bool      // it has exited or was evicted, so it needs no margin

	ownAnswer   time.Time // this node's last answer to it; zero if there is none to report
	reportUntil time.Time // until when this node repeats that to the others

	awaited    ids       // the survivors that have not reported yet
	lastAnswer time.Time // the latest of the answers that are known so far
}

const (
	// reportRounds is for how many heartbeats a node reports its last answer. That outlasts lost
	// messages, and the time that the other members take to see the removal.
	reportRounds = 10
	// longAgo is the age in a [Welcome] of a removal that needs no margin.
	longAgo = math.MaxUint32
)

func newMargins(out *outbox) margins {
	return margins{out: out, answered: map[member.ID]time.Time{}, removed: map[member.ID]*removal{}}
}

// noteAnswer records that this node has let a member believe that it belongs to the cluster.
func (ms *margins) noteAnswer(now time.Time, s *State, to member.ID) {
	if s.Has(to) {
		ms.answered[to] = now
	}
}

// follow begins the margins of the new tombstones, and forgets what the state no longer has.
func (ms *margins) follow(now time.Time, cfg *Config, before, after Perspective) {
	maps.DeleteFunc(ms.removed, func(id member.ID, _ *removal) bool { return !after.tombstoned(id) })
	var added []member.ID
	for _, t := range after.Tombstones {
		if mayStillRun(t.End) && ms.removed[t.Node] == nil {
			ms.removed[t.Node] = &removal{since: now}
			added = append(added, t.Node)
		}
	}
	for _, id := range added {
		r := ms.removed[id]
		r.ownAnswer, r.reportUntil = ms.answered[id], now.Add(reportRounds*cfg.Times.Heartbeat)
		if survivors, ok := ms.survivorsOf(id, before, after); ok && !r.ownAnswer.IsZero() {
			r.awaited = survivors
			r.report(after.Self, r.ownAnswer)
		}
	}
	maps.DeleteFunc(ms.answered, func(id member.ID, _ time.Time) bool { return !after.Has(id) })
}

// survivorsOf returns the members whose reports can advance the margin of a member that has just been
// removed. ok is false if the margin must begin at the removal, for one of these reasons:
//
//   - The member was Exiting, and its handoff has a time limit of its own.
//   - It did not monitor every survivor, so it may have learned of their silence only by gossip.
//   - The survivors are a minority, so the others could confirm each other after a pause.
func (ms *margins) survivorsOf(id member.ID, before, after Perspective) (survivors ids, ok bool) {
	was, wasMember := before.Member(id)
	if !wasMember || was.DataCenter != before.DataCenter || was.Status == member.Exiting {
		return nil, false
	}
	isLocal := func(m member.Member) bool { return m.DataCenter == before.DataCenter }
	survivors = member.SelectIDs(after.Members, func(m member.Member) bool {
		return isLocal(m) && m.Status != member.Down && before.Has(m.ID)
	})
	voters := len(slices.DeleteFunc(slices.Clone(survivors), func(id member.ID) bool { return !after.cameUp(id) }))
	size := len(member.Select(before.Members, isLocal))
	for other, r := range ms.removed { // any order: they are only counted
		if !before.Has(other) && r.isRecent(ms.removed[id].since) {
			size++ // The member may not have seen this removal.
		}
	}
	return survivors, size <= monitoredBy+1 && 2*voters >= size
}

// isRecent reports whether this node has seen the removal only a few heartbeats ago.
func (r *removal) isRecent(now time.Time) bool { return !r.hasEnded && now.Before(r.reportUntil) }

// report takes a survivor's last answer, and reports whether it was the last one awaited.
func (r *removal) report(from member.ID, answeredAt time.Time) (isComplete bool) {
	if !r.awaited.has(from) {
		return false
	}
	r.awaited = r.awaited.without(from)
	r.lastAnswer = timing.Later(r.lastAnswer, answeredAt)
	if len(r.awaited) > 0 {
		return false
	}
	r.since = timing.Earliest(r.since, r.lastAnswer)
	return true
}

// receive takes another member's report, and reports whether a margin has changed. The delay of the
// message only makes the answer seem later.
func (ms *margins) receive(now time.Time, from member.ID, msg LastAnswer) (hasChanged bool) {
	r := ms.removed[msg.To]
	return r != nil && r.report(from, now.Add(-max(0, msg.Ago)))
}

// sendReports tells the other members of this data center when this node last answered the members that
// it has removed lately. A node that has never answered a member reports nothing, because that member
// may only just have begun to monitor it.
func (ms *margins) sendReports(now time.Time, p Perspective) {
	if len(ms.removed) == 0 {
		return
	}
	peers := member.Select(p.Members, func(m member.Member) bool { return m.DataCenter == p.DataCenter && m.ID != p.Self })
	if len(peers) >= monitoredBy {
		return
	}
	for _, t := range p.Tombstones {
		r := ms.removed[t.Node]
		if r == nil || r.ownAnswer.IsZero() || !r.isRecent(now) {
			continue
		}
		for _, m := range peers {
			ms.out.send(m.ID, LastAnswer{To: t.Node, Ago: now.Sub(r.ownAnswer)})
		}
	}
}

// unended lists, in order, the removed members that may still run. hasEnded reports what this node knows
// beyond the tombstones. That knowledge is bounded, so it is copied here for good.
func (ms *margins) unended(s *State, hasEnded func(member.ID) bool) (list []member.Unended) {
	for _, t := range s.Tombstones {
		r := ms.removed[t.Node]
		if r == nil {
			continue
		}
		r.hasEnded = r.hasEnded || !mayStillRun(t.End) || hasEnded(t.Node)
		if !r.hasEnded {
			list = append(list, member.Unended{ID: t.Node, Since: r.since})
		}
	}
	return list
}

// ages returns the value of Welcome.Ages for a state.
func (ms *margins) ages(now time.Time, s *State) (ages []uint32) {
	for _, t := range s.Tombstones {
		var age int64 // A tombstone of this very step has no removal yet.
		switch r := ms.removed[t.Node]; {
		case !mayStillRun(t.End), r != nil && r.hasEnded:
			age = longAgo
		case r != nil:
			age = min(now.Sub(r.since).Milliseconds(), longAgo)
		}
		ages = append(ages, uint32(age))
	}
	return ages
}

// welcomed takes the ages of the removals from before this node's join. Without them, those margins begin now.
func (ms *margins) welcomed(now time.Time, s *State, ages []uint32) {
	if len(ages) != len(s.Tombstones) {
		return
	}
	for i, t := range s.Tombstones {
		if mayStillRun(t.End) && ms.removed[t.Node] == nil {
			ms.removed[t.Node] = &removal{since: now.Add(-time.Duration(ages[i]) * time.Millisecond), hasEnded: ages[i] == longAgo}
		}
	}
}
