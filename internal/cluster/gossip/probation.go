package gossip

import (
	"maps"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// probation keeps a process that crashes in a loop from becoming Up. Otherwise the work that one
// incarnation has lost could go to the next, which may have crashed already, and would never be done.
//
// It affects only when a member is promoted, so safety does not depend on it.
type probation struct {
	joinedAt  map[member.ID]time.Time // when this node first saw the living members that were joining then
	earlyEnds [2]time.Time            // the last times that a young member was downed or replaced, the older one first
}

const (
	// A member is young if it is downed within this time. That includes the time to notice its crash.
	youngFor = 20 * time.Second
	// Two early ends within this time count as a crash loop.
	loopWithin = time.Minute
)

// follow takes a new state. hasExited reports whether a removed member has left gracefully.
func (pr *probation) follow(now time.Time, s *State, hasExited func(member.ID) bool) {
	maps.DeleteFunc(pr.joinedAt, func(id member.ID, joinedAt time.Time) bool { // any order: all end now
		m, isMember := s.Member(id)
		hasEnded := !isMember || m.Status == member.Down
		if hasEnded && now.Sub(joinedAt) < youngFor && !hasExited(id) {
			pr.earlyEnds = [2]time.Time{pr.earlyEnds[1], now}
		}
		return hasEnded
	})
	if pr.joinedAt == nil {
		pr.joinedAt = map[member.ID]time.Time{}
	}
	for _, m := range s.Members {
		isJoining := m.Status == member.Joining || m.Status == member.WeaklyUp
		if _, isKnown := pr.joinedAt[m.ID]; isJoining && !isKnown {
			pr.joinedAt[m.ID] = now
		}
	}
}

// holds reports whether a joining member must wait for its promotion. No member waits if none is left
// that could do the work instead.
//
// After one early end, the member must have seen the current version, so that the incarnations that have
// crashed meanwhile stay out. After two, it must also have run for longer than an eviction takes. Its
// predecessor's work has moved by then.
func (pr *probation) holds(now time.Time, cfg *Config, p Perspective, id member.ID) bool {
	isRecent := func(end time.Time) bool { return !end.IsZero() && now.Sub(end) < loopWithin }
	serves := func(m member.Member) bool { return m.DataCenter == p.DataCenter && m.Status == member.Up }
	if !isRecent(pr.earlyEnds[1]) || !slices.ContainsFunc(p.Members, serves) {
		return false
	}
	joinedAt, isKnown := pr.joinedAt[id]
	isNew := !isKnown || now.Sub(joinedAt) < 2*cfg.Times.AcceptablePause
	return !p.SeenBy(id) || isNew && isRecent(pr.earlyEnds[0])
}
