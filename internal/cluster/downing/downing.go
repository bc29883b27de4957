// Package downing is the split brain resolver, a pure state machine that decides which members survive a partition.
// Package sbr has its public settings and states its guarantees. A [Resolver] is not safe for concurrent use.
package downing

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// A Strategy is a rule of survival. The package's own are the only ones:
// [KeepMajority], [StaticQuorum], [KeepOldest], [DownAll] and [LeaseMajority].
type Strategy interface {
	// Name is what configurations and logs call the strategy, such as
	// "keep-majority". All nodes of a cluster must use the same one.
	Name() string
	// choose applies the rule to two sides and says which part of it decided.
	choose(s *sides) verdict
}

// Situation is what one node knows when a decision is due.
type Situation struct {
	Self         member.ID
	Members      []member.Member      // of the own data center, in the order of member.ID.Compare
	Unreachable  []member.ID          // those of them that this side marked unreachable
	Observations []member.Observation // unreachability observations; pairs with others than Members are ignored
	SeenBy       []member.ID          // who has seen the current membership
	// Wary assumes that a joining member may be Up on the other side and win a tie there. Without
	// it both sides can survive. A Resolver always sets it.
	Wary bool
}

// An Action is what a decision does.
type Action uint8

// The actions. A lease-majority decision becomes final with the answer to its
// lease: [Decision.Denied] is what happens when the lease is refused.
const (
	DownUnreachable                         Action = iota + 1 // this side survives
	DownReachable                                             // this side is downed
	DownEverybody                                             // both sides go
	DownIndirectlyConnected                                   // the indirectly connected members go, perhaps a side too
	AcquireLeaseThenDownUnreachable                           // the side with the lease survives
	AcquireLeaseThenDownIndirectlyConnected                   // as above, without the indirectly connected members
	ReverseDownIndirectlyConnected                            // the indirectly connected members and this side go
	DownSelf                                                  // this node alone goes
)

var actionNames = [...]string{
	DownUnreachable:                         "down_unreachable",
	DownReachable:                           "down_reachable",
	DownEverybody:                           "down_all",
	DownIndirectlyConnected:                 "down_indirectly_connected",
	AcquireLeaseThenDownUnreachable:         "acquire_lease_then_down_unreachable",
	AcquireLeaseThenDownIndirectlyConnected: "acquire_lease_then_down_indirectly_connected",
	ReverseDownIndirectlyConnected:          "reverse_down_indirectly_connected",
	DownSelf:                                "down_self_quarantined",
}

// String returns the action's name in lower case with underscores.
func (a Action) String() string {
	if int(a) < len(actionNames) && a != 0 {
		return actionNames[a]
	}
	return "unknown"
}

// Decision is the result of applying a strategy. It is an [Event].
type Decision struct {
	Strategy            string
	Action              Action
	Down                []member.ID // who is to be downed, in order; nobody of status Down, and of the Exiting only this node
	IndirectlyConnected []member.ID // in order
	FellBack            bool        // no connected rest could be found, so everybody goes
	Reason              string      // the part of the rule that decided, in words
	Lease               LeaseState
	AcquireDelay        time.Duration // how long this side waits before it asks for the lease
	Situation           Situation

	// What a [Resolver] adds.
	Waited time.Duration // since the first of the unreachable was noticed; 0 when none was
	DryRun bool          // nobody is downed, and no lease is asked for
}

// LeaseState says where a decision stands with its lease.
type LeaseState uint8

// The states of a decision's lease.
const (
	LeaseNone    LeaseState = iota // the decision needs none
	LeaseAsked                     // Down is what follows if it is granted
	LeaseGranted                   // final
	LeaseDenied                    // final: [Decision.Denied]
)
