package overload

import "time"

// sharesFor is how long shares apply after a sign of overload.
const sharesFor = 10 * time.Second

// A Target is an entity. Without an ID it stands for the whole type.
type Target struct{ Type, ID string }

// A Gateway describes the requests that a gateway has in progress.
type Gateway struct {
	Requests, Limit int64
	LastFull        time.Time // when the limit last refused a request
}

// Crowded reports whether requests must be counted in [Shares].
func (g Gateway) Crowded() bool { return g.Requests >= max(g.Limit/4, 64) }

// Shares keeps one entity or type from taking all of a gateway's requests. They apply only after the gateway was full, or
// after that target's calls have failed, so a burst for one entity that succeeds is not limited. The zero value is empty.
type Shares struct{ of map[Target]share }

type share struct {
	requests   int64
	lastFailed time.Time
}

// Enter counts a request, unless its entity or its type already has its share.
func (s *Shares) Enter(now time.Time, g Gateway, entity Target) (admitted bool) {
	hasUsed := func(t Target, most int64) bool {
		applies := now.Sub(g.LastFull) < sharesFor || now.Sub(s.of[t].lastFailed) < sharesFor
		return applies && s.of[t].requests >= most
	}
	entityIsFull := entity.ID != "" && g.Requests > g.Limit/2 && hasUsed(entity, g.Limit/16)
	if entityIsFull || hasUsed(Target{Type: entity.Type}, g.Limit/3*2) {
		return false
	}
	s.add(entity, 1, time.Time{})
	return true
}

// Leave follows an admitted request. failed means that its call has timed out or was refused.
func (s *Shares) Leave(now time.Time, entity Target, failed bool) {
	if !failed {
		now = time.Time{}
	}
	s.add(entity, -1, now)
}

func (s *Shares) add(t Target, n int64, failedAt time.Time) {
	if s.of == nil {
		s.of = map[Target]share{}
	}
	its := s.of[t]
	its.requests += n
	if !failedAt.IsZero() {
		its.lastFailed = failedAt
	}
	s.of[t] = its
	if its.requests == 0 {
		delete(s.of, t)
	}
	if t.ID != "" {
		s.add(Target{Type: t.Type}, n, failedAt)
	}
}
