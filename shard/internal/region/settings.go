package region

import (
	"cmp"
	"time"
)

// Settings configure one region. A zero duration has the default that its comment names.
type Settings struct {
	Role  string // the role of the members that host the type; the others are proxies, which only route
	Agree string // the settings that all regions must share; it is compared, but never parsed

	// InRing says that the authority is this node's own member of a ring. Otherwise it is the
	// coordinator, which is the oldest Up member with the role.
	InRing bool

	Exists func(string) bool // reports whether a shard exists; nil if all do

	Retry          time.Duration // 2 s: the interval at which an unanswered message is repeated
	HandOffTimeout time.Duration // 60 s: how long entities may take to stop gracefully
	MarkTimeout    time.Duration // 5 s, at most HandOffTimeout: how long a host waits for the senders' markers
	BacklogTimeout time.Duration // 10 s, at most HandOffTimeout: how long a new host waits for the backlog
}

func (s Settings) withDefaults() Settings {
	if s.Exists == nil {
		s.Exists = func(string) bool { return true }
	}
	s.Retry = cmp.Or(s.Retry, 2*time.Second)
	s.HandOffTimeout = cmp.Or(s.HandOffTimeout, time.Minute)
	s.MarkTimeout = min(cmp.Or(s.MarkTimeout, 5*time.Second), s.HandOffTimeout)
	s.BacklogTimeout = min(cmp.Or(s.BacklogTimeout, 10*time.Second), s.HandOffTimeout)
	return s
}

// tickInterval is the resolution of the core's timers.
func (s *Settings) tickInterval() time.Duration { return s.Retry / 8 }
