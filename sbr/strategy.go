package sbr

import (
	"time"

	"github.com/troupe-go/troupe/internal/cluster/downing"
)

// A Strategy is a rule of survival. The package's own are the only ones:
// [KeepMajority], [StaticQuorum], [KeepOldest], [DownAll] and [LeaseMajority].
type Strategy interface {
	// Name is what configurations and logs call the strategy, such as
	// "keep-majority". All nodes of a cluster must use the same one.
	Name() string
	rule() downing.Strategy
}

// KeepMajority keeps the side with more than half of the members. The lowest address breaks a tie.
// It is the default without a store. If a majority crashes, the rest go down too.
type KeepMajority struct {
	// Role, if set, counts only the members that have it.
	Role string
}

// Name is "keep-majority".
func (s KeepMajority) Name() string { return s.rule().Name() }

func (s KeepMajority) rule() downing.Strategy { return downing.KeepMajority(s) }

// LeaseMajority lets a log of write-once leases decide which members are removed. It needs a store
// that both sides can reach, and is then safe whatever the sides count. The smaller side writes later,
// so that the larger one usually survives. If the store does not answer, the smaller side stops and
// the larger one pauses until it does.
type LeaseMajority struct {
	// Role, if set, counts only the members that have it.
	Role string
	// AcquireDelay is how long the smaller side waits before it asks. Zero
	// gives both the same chance; 2 s is usual.
	AcquireDelay time.Duration
}

// Name is "lease-majority".
func (s LeaseMajority) Name() string { return s.rule().Name() }

func (s LeaseMajority) rule() downing.Strategy { return downing.LeaseMajority(s) }

// StaticQuorum keeps a side that has at least Size members. It suits clusters
// of a fixed size N, with Size = N/2 + 1: then crashes may happen one after the
// other down to Size members. With more than 2*Size-1 members two sides could
// both have a quorum, so that everything is downed; do not let it grow so far.
type StaticQuorum struct {
	// Role, if set, counts only the members that have it.
	Role string
	// Size is the number of members that a side needs.
	Size int
}

// Name is "static-quorum".
func (s StaticQuorum) Name() string { return s.rule().Name() }

func (s StaticQuorum) rule() downing.Strategy { return downing.StaticQuorum(s) }

// KeepOldest keeps the side of the oldest member, where singletons run: they
// need not move. A crash of just the oldest would take all others with it
// unless DownIfAlone is set.
type KeepOldest struct {
	// Role, if set, counts only the members that have it.
	Role string
	// DownIfAlone gives up the oldest when it is alone and the other side has at least two
	// members.
	DownIfAlone bool
}

// Name is "keep-oldest".
func (s KeepOldest) Name() string { return s.rule().Name() }

func (s KeepOldest) rule() downing.Strategy { return downing.KeepOldest(s) }

// DownAll downs every member when any is unreachable.
type DownAll struct{}

// Name is "down-all".
func (s DownAll) Name() string { return s.rule().Name() }

func (s DownAll) rule() downing.Strategy { return downing.DownAll(s) }
