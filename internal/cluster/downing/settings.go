package downing

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/problems"
)

// Settings configures a [Resolver]. sbr.Settings documents its fields.
type Settings struct {
	Strategy            Strategy
	StableAfter         time.Duration
	DownAllWhenUnstable time.Duration
	DryRun              bool

	// Detection is how long the failure detector takes to mark a silent member as unreachable. Zero
	// means 10 s, as with the default intervals.
	Detection time.Duration
}

// maxWait is where a wait for stability is no wait any more: members that are
// gone block whatever needs all, such as joining.
const maxWait = time.Hour

// Validate reports all invalid settings.
func (s Settings) Validate() error {
	var found problems.List
	found.Check(s.StableAfter <= maxWait, "StableAfter is %v: use up to %v, or zero to follow the size of the cluster", s.StableAfter, maxWait)
	found.Check(s.DownAllWhenUnstable <= maxWait,
		"DownAllWhenUnstable is %v: use up to %v, or a negative value to never down all", s.DownAllWhenUnstable, maxWait)
	strategy := s.withDefaults().Strategy
	switch q := strategy.(type) {
	case StaticQuorum:
		found.Check(q.Size >= 1, "StaticQuorum.Size is %d: use more than half of the nodes that the cluster has when it is whole", q.Size)
	case LeaseMajority:
		found.Check(q.AcquireDelay >= 0 && q.AcquireDelay <= MaxAcquireDelay,
			"LeaseMajority.AcquireDelay is %v: use 0 to %v; 2s is usual", q.AcquireDelay, MaxAcquireDelay)
		found.Check(s.DownAllWhenUnstable >= 0,
			"DownAllWhenUnstable is off and the strategy is %s: an unstable side would never pause or stop; leave it at zero", q.Name())
	}
	role := roleOf(strategy)
	found.Check(strings.TrimSpace(role) == role && !strings.HasPrefix(role, "dc-"),
		"Role %q of %s is not a role name (spaces around it, or the reserved prefix dc-)", role, strategy.Name())
	return errors.Join(found...)
}

// AskWithin is how long a side asks for the lease before it counts as denied, or pauses: see
// [Resolver.AllowPause].
const AskWithin = 5 * time.Second

// Margin is how long a removed member may go on, in a cluster of the given size. Its work must not
// start elsewhere before then.
//
// The member may have heard the others until they removed it, so all of its time may still lie ahead:
// it has to detect their silence, and then to stop or pause.
func (s Settings) Margin(members int) time.Duration { return s.detection() + s.stopWithin(members) }

func (s Settings) detection() time.Duration { return cmp.Or(s.Detection, 10*time.Second) }

// stopWithin is how long a node of the losing side runs on after it has first missed a member,
// whatever fails meanwhile. If DownAllWhenUnstable is off, it holds only on a network that settles.
func (s Settings) stopWithin(members int) time.Duration {
	s.DownAllWhenUnstable = max(0, s.DownAllWhenUnstable)
	unstable, _ := s.unstableAfter(members)
	return max(unstable, s.stableAfter(members)+s.asking())
}

// asking is how long it may take to be denied the lease; 0 without one.
func (s Settings) asking() time.Duration {
	if l, ok := s.Strategy.(LeaseMajority); ok {
		return l.AcquireDelay + AskWithin
	}
	return 0
}

// StableAfter returns the time that suits a cluster of so many members: 7 s up to 5, 10 s up to 10,
// 13 s up to 20, 17 s up to 50, 20 s up to 100, and 30 s beyond.
func StableAfter(members int) time.Duration {
	switch {
	case members <= 5:
		return 7 * time.Second
	case members <= 10:
		return 10 * time.Second
	case members <= 20:
		return 13 * time.Second
	case members <= 50:
		return 17 * time.Second
	case members <= 100:
		return 20 * time.Second
	default:
		return 30 * time.Second
	}
}

func (s Settings) withDefaults() Settings {
	s.Strategy = cmp.Or[Strategy](s.Strategy, KeepMajority{})
	return s
}

func (s Settings) stableAfter(members int) time.Duration {
	if s.StableAfter == 0 {
		return StableAfter(members)
	}
	return max(0, s.StableAfter)
}

// unstableAfter is how long reachability may keep changing; ok is false when
// that is for ever.
func (s Settings) unstableAfter(members int) (limit time.Duration, ok bool) {
	stable := s.stableAfter(members)
	if s.DownAllWhenUnstable == 0 {
		return stable + max(4*time.Second, stable*3/4), true
	}
	return stable + s.DownAllWhenUnstable, s.DownAllWhenUnstable > 0
}
