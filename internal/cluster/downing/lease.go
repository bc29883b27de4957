package downing

import (
	"fmt"
	"time"
)

// MaxAcquireDelay bounds LeaseMajority.AcquireDelay: for longer nobody wants to
// wait for an answer from either side.
const MaxAcquireDelay = time.Minute

// LeaseMajority implements sbr.LeaseMajority, which documents it.
type LeaseMajority struct {
	Role         string
	AcquireDelay time.Duration
}

// Name is "lease-majority".
func (LeaseMajority) Name() string { return "lease-majority" }

func (l LeaseMajority) choose(s *sides) verdict {
	if len(s.doubtful) > 0 {
		return indirect(AcquireLeaseThenDownIndirectlyConnected, s)
	}
	v := verdict{action: AcquireLeaseThenDownUnreachable, reason: "the side with the lease survives"}
	e := electorate{role: l.Role}
	members := s.counted(e)
	if len(members) == 0 {
		return v
	}
	here, there := s.count(e)
	if s.majority(here, there, members[0]).action == DownReachable {
		v.delay = l.AcquireDelay
		v.reason += fmt.Sprintf("; this one, with %d against %d members that count, lets the other one go first", here, there)
	}
	return v
}
