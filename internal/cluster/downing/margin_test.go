package downing

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// A loser is the resolver of a node that the other side has removed at the epoch, right after it last
// heard from them. The store does not answer it.
type loser struct {
	*Resolver
	wake, deniedAt time.Time
	stoppedAt      time.Time // when it downed itself or paused
}

func (l *loser) step(now time.Time, in Input) {
	out := l.Step(now, in)
	l.wake = out.Wake
	if out.Acquire != nil && !out.Acquire.Patient {
		l.deniedAt = out.Acquire.At.Add(AskWithin)
	}
	hasStopped := slices.Contains(out.Down, l.self) || !l.PausedSince().IsZero()
	if hasStopped && l.stoppedAt.IsZero() {
		l.stoppedAt = now
	}
}

// runUntil fires the timers that are due by then.
func (l *loser) runUntil(end time.Time, awaiting bool) {
	for l.stoppedAt.IsZero() {
		denied := !l.deniedAt.IsZero() && (l.wake.IsZero() || l.deniedAt.Before(l.wake))
		switch {
		case denied && !l.deniedAt.After(end):
			now := l.deniedAt
			l.deniedAt = time.Time{}
			l.step(now, LeaseReply{})
		case !denied && !l.wake.IsZero() && !l.wake.After(end):
			l.step(l.wake, Tick{Awaiting: awaiting})
		default:
			return
		}
	}
}

// The losing side can hear the winners until they remove it. It then needs time to miss them again, and
// each further failure on its own side restarts its wait for stability.
func TestALoserStopsOrPausesWithinTheMargin(t *testing.T) {
	lease := LeaseMajority{AcquireDelay: 2 * time.Second}
	for name, settings := range map[string]Settings{
		"without a store":        {},
		"more patient":           {DownAllWhenUnstable: time.Minute},
		"the oldest survives":    {Strategy: KeepOldest{}},
		"with the log":           {Strategy: lease},
		"with a long delay":      {Strategy: LeaseMajority{AcquireDelay: 30 * time.Second}},
		"patient, with the log":  {Strategy: lease, DownAllWhenUnstable: time.Minute},
		"impatient, with a log":  {Strategy: lease, DownAllWhenUnstable: time.Second},
		"with a slower detector": {Detection: 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(500) {
				checkLoser(t, settings, seed)
			}
		})
	}
}

func checkLoser(t *testing.T, settings Settings, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	size := 5 + random.IntN(8)
	self, neighbor := size-1, size-2
	winners := size/2 + 1
	if _, withLog := settings.Strategy.(LeaseMajority); withLog {
		winners = 1 + random.IntN(winners) // With the log, the smaller side can win.
	}
	leads, exits, awaiting := random.IntN(2) == 0, random.IntN(4) == 0, random.IntN(2) == 0
	view := func(unreachable []int) ViewChanged {
		v := viewOf(self, size, unreachable...)
		if !leads {
			v.Leader = nodeID(winners)
		}
		if exits {
			v.Members[self].Status = member.Exiting
		}
		return ViewChanged{v}
	}
	var missed []int
	for i := range winners {
		missed = append(missed, i)
	}

	l := &loser{Resolver: NewResolver(nodeID(self), "default", settings)}
	l.AllowPause()
	l.step(epoch, view(nil))
	now := epoch.Add(settings.detection())
	l.step(now, view(missed))
	for flap := range random.IntN(20) {
		now = now.Add(time.Duration(random.Int64N(int64(8 * time.Second))))
		l.runUntil(now, awaiting)
		l.step(now, view(append(missed, neighbor)[:len(missed)+1-flap%2]))
	}
	l.runUntil(epoch.Add(time.Hour), awaiting)

	// The wait for stability ends one tick of the clock after its limit.
	margin := settings.Margin(size)
	if l.stoppedAt.IsZero() || l.stoppedAt.Sub(epoch) > margin+1 {
		t.Fatalf("seed %d: one of %d members (leads: %v, exits: %v) stops at %v, want within the margin of %v",
			seed, size, leads, exits, l.stoppedAt, margin)
	}
}

// While the node was not running, its leader may have resolved the failure. It must keep the margin, but
// must not take the cluster with it.
func TestANodeThatWakesAfterItsDeadlineDownsOnlyItself(t *testing.T) {
	r := NewResolver(nodeID(1), "default", Settings{})
	v := viewOf(1, 5, 4)
	v.Leader = nodeID(0)
	r.Step(at(0), ViewChanged{v})
	if out := r.Step(at(14), Tick{Late: true}); !slices.Equal(out.Down, []member.ID{nodeID(1)}) {
		t.Errorf("it downs %v, want only itself", out.Down)
	}
}

// The limit for an exiting member must not end a long handoff to members that have survived.
func TestAnExitingMemberGoesOnOnceItsSideHasRecovered(t *testing.T) {
	exiting := func(unreachable ...int) *member.View {
		v := viewOf(2, 4, unreachable...)
		v.Leader, v.Members[2].Status = nodeID(0), member.Exiting
		return v
	}
	downed := func(members ...int) *member.View {
		v := exiting(3)
		for _, i := range members {
			v.Members[i].Status = member.Down
		}
		return v
	}
	for name, tt := range map[string]struct {
		settings Settings
		then     *member.View
		stops    bool
	}{
		"the member is back":       {then: exiting()},
		"its side has downed it":   {then: downed(3)},
		"a dry run":                {settings: Settings{DryRun: true}, then: exiting(3)},
		"its side has downed all":  {then: downed(0, 1, 3), stops: true},
		"its side does not decide": {then: exiting(3), stops: true},
	} {
		l := &loser{Resolver: NewResolver(nodeID(2), "default", tt.settings)}
		l.step(at(0), ViewChanged{exiting(3)})
		l.runUntil(at(8), false)
		l.step(at(8), ViewChanged{tt.then})
		l.runUntil(at(3600), false)
		if stopped := !l.stoppedAt.IsZero(); stopped != tt.stops {
			t.Errorf("%s: stopped is %v, want %v", name, stopped, tt.stops)
		}
	}
}
