package coordinator

import (
	"cmp"
	"time"

	"github.com/troupe-go/troupe/placement"
)

// Settings configure one type. A zero field has the default that its comment names. Role and Agree
// must be the same on all nodes, and the durations and Strategy should be.
type Settings struct {
	Role     string             // the role of the members that host the type and may coordinate it
	Agree    string             // the settings that all regions must share; it is compared, but never parsed
	Exists   func(string) bool  // reports whether a shard exists; nil if all do
	Always   []string           // the shards that get a home without a request
	Strategy placement.Strategy // placement.LeastShards{}

	Retry             time.Duration // 2 s: the interval at which an unanswered message is repeated
	AckTimeout        time.Duration // 5 s, at most HandOffTimeout: how long a handoff waits for acknowledgements
	HandOffTimeout    time.Duration // 60 s: after this time, a shard that has not stopped is reported as slow
	ShardStartTimeout time.Duration // 2 s: the interval at which HostShards is repeated
	RebalanceEvery    time.Duration // 10 s; negative for never
	RollOut           time.Duration // 15 min: how long a rollout may postpone rebalancing

	// Stored says that the nodes share a store, which reserves terms and keeps pins. The shell then
	// carries out Output.Reserve and Output.Save. A new coordinator waits for its term for at most
	// ReserveWithin.
	Stored        bool
	ReserveWithin time.Duration // 5 s

	// Replicated records allocations in replicated data. The shell then carries out Output.Record.
	Replicated bool

	// Margin returns the downing margin for a cluster of this size. That is how long a removed node's
	// shards stay without a home, so that the node has time to notice its removal. nil means none.
	Margin func(members int) time.Duration
}

func (s Settings) withDefaults() Settings {
	if s.Exists == nil {
		s.Exists = func(string) bool { return true }
	}
	s.Strategy = cmp.Or[placement.Strategy](s.Strategy, placement.LeastShards{})
	s.Retry = cmp.Or(s.Retry, 2*time.Second)
	s.HandOffTimeout = cmp.Or(s.HandOffTimeout, time.Minute)
	s.AckTimeout = min(cmp.Or(s.AckTimeout, 5*time.Second), s.HandOffTimeout)
	s.ShardStartTimeout = cmp.Or(s.ShardStartTimeout, 2*time.Second)
	if s.Margin == nil {
		s.Margin = func(int) time.Duration { return 0 }
	}
	s.RebalanceEvery = cmp.Or(s.RebalanceEvery, 10*time.Second)
	s.RollOut = cmp.Or(s.RollOut, 15*time.Minute)
	s.ReserveWithin = cmp.Or(s.ReserveWithin, 5*time.Second)
	return s
}

// tickInterval is the resolution of the core's timers.
func (s *Settings) tickInterval() time.Duration { return s.Retry / 8 }
