package ring

import (
	"cmp"
	"strconv"
	"time"

	"github.com/troupe-go/troupe/placement"
)

// Settings configure one type on one node. A zero field has the default that its comment names.
// Role, Shards, Group and Assign must be the same on all nodes, and Agree should cover them.
type Settings struct {
	Role   string             // the role of the members that host; the others only route
	Agree  string             // the settings that all nodes must share; it is compared, but never parsed
	Shards int                // the number of shards, whose names are the decimal numbers from 0
	Exists func(string) bool  // reports whether a shard with another name exists, such as -1; nil for none
	Always []string           // the shards that are locked as soon as they are assigned, even with Lazy
	Group  string             // placement.DefaultGroup: the group of nodes that serve the type
	Assign placement.Assigner // placement.LeastMovement{}
	Weight float64            // 1: this node's weight; see placement.Runner
	Groups []string           // the groups that this node serves; see placement.Runner
	Lazy   bool               // a shard is locked when it is first needed, and not as soon as it is assigned

	Moves          int           // 100: how many shards this node hands off at a time, unless it is leaving
	Lease          time.Duration // how long a lease lasts without renewal
	Poll           time.Duration // 1 s: how often an idle node reads the table
	Retry          time.Duration // 2 s: the interval at which an unanswered message is repeated
	AckTimeout     time.Duration // 5 s, at most HandOffTimeout: how long a handoff waits for acknowledgements
	HandOffTimeout time.Duration // 60 s: after this time, a shard that has not stopped is reported as slow
	RollOut        time.Duration // 15 min: how long differing versions affect the assignment

	Origin time.Time // if set, the table is read at whole multiples of Poll from this time
}

func (s Settings) withDefaults() Settings {
	existsBesides, shards := s.Exists, s.Shards
	s.Exists = func(name string) bool {
		n, err := strconv.Atoi(name)
		isNumbered := err == nil && n >= 0 && n < shards && strconv.Itoa(n) == name
		return isNumbered || existsBesides != nil && existsBesides(name)
	}
	s.Assign = cmp.Or[placement.Assigner](s.Assign, placement.LeastMovement{})
	if s.Moves <= 0 {
		s.Moves = 100
	}
	s.Poll = cmp.Or(s.Poll, time.Second)
	s.Retry = cmp.Or(s.Retry, 2*time.Second)
	s.HandOffTimeout = cmp.Or(s.HandOffTimeout, time.Minute)
	s.RollOut = cmp.Or(s.RollOut, 15*time.Minute)
	s.AckTimeout = min(cmp.Or(s.AckTimeout, 5*time.Second), s.HandOffTimeout)
	return s
}

// tickInterval is the resolution of the core's timers.
func (s *Settings) tickInterval() time.Duration { return s.Retry / 8 }

// numberOf returns the number by which a shard is assigned. A shard function may return negative
// numbers, as the JVM's does. Such a shard goes where its absolute value goes.
func (s *Settings) numberOf(name string) int {
	n, err := strconv.Atoi(name)
	if err != nil || s.Shards == 0 {
		return 0
	}
	n %= s.Shards
	return max(n, -n)
}
