package outcomes_test

import (
	"errors"
	"math"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/internal/basics/outcomes"
)

func start(t *testing.T) (*outcomes.Record, *outcomes.Series) {
	r := outcomes.Of(func(_ any, create func() any) any { return create() })
	r.Start(t.Context().Done())
	return r, r.Series(outcomes.Method, "card", "charge")
}

func TestRandomTrafficGetsASteadyVerdict(t *testing.T) {
	for _, tt := range []struct {
		outcome outcomes.Outcome
		share   float64
		problem bool
	}{
		{outcomes.Failed.OfAttempt(1), 0.05, false},
		{outcomes.Failed, 0.005, false},
		{outcomes.TimedOut, 0.005, false},
		{outcomes.Refused, 0.4, false},
		{outcomes.Rejected, 1, false},
		{outcomes.Failed, 0.7, true},
		{outcomes.TimedOut, 1, true},
		{outcomes.Refused, 1, true},
	} {
		for _, pause := range []time.Duration{100 * time.Millisecond, 3 * time.Second, time.Minute} {
			synctest.Test(t, func(t *testing.T) {
				r, s := start(t)
				random, shown := rand.New(rand.NewPCG(1, 2)), 0
				const warmUp, calls = 1000, 2000
				for i := range warmUp + calls {
					outcome := outcomes.Succeeded
					if random.Float64() < tt.share {
						outcome = tt.outcome
					}
					s.Count(outcome, "a", errors.ErrUnsupported)
					time.Sleep(time.Duration(random.ExpFloat64() * float64(pause)))
					if i >= warmUp {
						shown += len(r.Waits())
					}
				}
				if tt.problem && shown < calls*95/100 || !tt.problem && shown > 0 {
					t.Errorf("%+v with a call each %v: a problem after %d of %d calls", tt, pause, shown, calls)
				}
			})
		}
	}
}

func TestAShareNearTheThresholdDoesNotFlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, s := start(t)
		random := rand.New(rand.NewPCG(1, 2))
		shownIn := func(calls int, share float64) (shown int) {
			for range calls {
				outcome := outcomes.Succeeded
				if random.Float64() < share {
					outcome = outcomes.Failed.OfAttempt(1)
				}
				s.Count(outcome, "a", errors.ErrUnsupported)
				time.Sleep(3*time.Second + time.Microsecond) // never at the instant of an advance
				shown += len(r.Waits())
			}
			return shown
		}
		if shown := shownIn(2000, 0.3); shown < 1600 {
			t.Errorf("30 %% of failures are a problem after only %d of 2000 calls", shown)
		}
		if shown := shownIn(2000, 0.03); shown > 40 {
			t.Errorf("the problem has outlasted its fix by %d calls", shown)
		}
	})
}

func TestEarlierSuccessesDoNotEndANewProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, s := start(t)
		for i := range 200 {
			s.Count([]outcomes.Outcome{outcomes.Succeeded, outcomes.Refused}[i/100], "a", errors.ErrUnsupported)
			time.Sleep(3 * time.Second)
			if i > 120 && len(r.Waits()) == 0 {
				t.Fatalf("no problem after %d refusals", i-99)
			}
		}
	})
}

func TestABusyMethodHasExactCountsAndSampledDurations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s := start(t)
		const calls = 400_000
		timed := 0
		for i := range calls {
			if weight := s.Sample(); weight > 0 {
				s.Time(weight, "a", time.Second, 0)
				timed++
			}
			s.Count(outcomes.Succeeded, "a", nil)
			if i%2000 == 0 {
				time.Sleep(100 * time.Millisecond)
			}
		}
		if total := s.Total(); total.Count() != calls || math.Abs(total.Seconds/calls-1) > 0.05 || timed > calls/5 {
			t.Errorf("%d of %d calls were timed: %+v", timed, calls, total)
		}
	})
}

func TestStepName(t *testing.T) {
	for name, want := range map[string]string{
		"s3 upload": "s3 upload", "pack/12/weigh/0/x": "pack/*/weigh/*/x", "poll-7": "poll-*", "charge ord_8f31a92": "charge *",
		"mail 3f2b8c1e-aaaa-4bcd-8e21-0123456789ab": "mail *", "bad \xff": "bad ?",
		"mail ann.o'neil+7@example.co.uk again": "mail * again", "deploy@prod": "deploy@prod",
	} {
		if got := outcomes.StepName(name); got != want {
			t.Errorf("StepName(%q) = %q, want %q", name, got, want)
		}
	}
}
