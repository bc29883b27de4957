package projection

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	pollEvery = time.Second
	// settleFor is how long the status may still change after a commit, a command or a change of the members.
	settleFor = 3 * time.Second

	busyPollPerShard = 5 * time.Millisecond
	maxBusyPoll      = 10 * time.Second
	maxIdlePoll      = time.Minute
)

// polls holds the latest status of all projections, and decides when this node reads it again. It does no I/O.
//
// A poll reads every shard that has events, so it is frequent only while there is doubt that signals suffice. A node sends
// its result to the other members, which then need no poll of their own. If that message is lost, they poll themselves.
type polls struct {
	gather map[string]time.Duration // Config.Gather of the joined projections

	statuses []Status
	at       time.Time // when this node or another one began to read them
	own      time.Time // when this node last began a poll

	active  time.Time // of the last commit or signal
	doubted time.Time // when signals were last insufficient
	wanted  time.Time // when a newer status was last asked for
}

func (p *polls) isDue(now time.Time) bool {
	shards := 0
	for _, s := range p.statuses {
		shards += int(min(s.Head, driver.MaxPage)) // its events bound the number of its shards
	}
	maxAge := min(time.Duration(shards)*busyPollPerShard, maxBusyPoll)
	if now.Sub(p.doubted) <= settleFor {
		maxAge = pollEvery
	}
	mayHaveChanged := p.at.Sub(p.active) < settleFor || p.at.Sub(p.doubted) < settleFor
	outdated := now.Sub(p.at) >= max(maxAge, pollEvery) || !p.wanted.Before(p.at)
	return mayHaveChanged && outdated || now.Sub(p.own) >= jobs.Interval(shards, 0, maxIdlePoll)
}

// take records the result of any node's poll.
func (p *polls) take(statuses []Status, at time.Time) {
	if at.Before(p.at) {
		return
	}
	if !slices.EqualFunc(p.statuses, statuses, isIdle) {
		p.active = at
	}
	if !slices.EqualFunc(p.statuses, statuses, p.isSteady) {
		p.doubted = at
	}
	p.statuses, p.at = statuses, at
}

// isIdle reports whether a projection has nothing to do, and has not changed between two polls.
func isIdle(before, now Status) bool {
	before.Lag = now.Lag
	return before == now && (now.Mode != driver.ProjectionRunning || now.Position == now.Head && !now.Resetting)
}

// isSteady reports whether a projection keeps up, or is behind for a reason that is already known. A slow handler or
// a busy database explains a few seconds. Polls would only add to that load, and the workers look for lost signals after each one.
func (p *polls) isSteady(before, now Status) bool {
	explained := now.Mode != driver.ProjectionRunning || now.Failure != ""
	return hasSameOrders(before, now) && (explained || !now.Resetting && !isBehind(now, p.gather[now.Name]+settleFor))
}

// hasSameOrders reports whether no operator's command lies between two statuses.
func hasSameOrders(a, b Status) bool {
	return a.Mode == b.Mode && a.Generation == b.Generation && a.Resetting == b.Resetting
}

// isBehind reports whether there are unread events, other than those that are probably gathering, or handled and not yet saved.
func isBehind(s Status, expected time.Duration) bool {
	recent := s.Lag > 0 && s.Lag < expected+2*checkpointEvery
	return s.Position != s.Head && !recent
}
