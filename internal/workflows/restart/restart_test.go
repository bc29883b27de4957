package restart

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/wire"
)

func TestRestartOfAFailureWithoutStoredCauses(t *testing.T) {
	for _, c := range []struct{ steps, failure, want string }{
		{"!coupon charge", "address not found", "refused"},
		{"!coupon charge", "no address", ""},
		{"!coupon charge !ship", "ship: not found", "ship"},
		{"reserve !charge", "payment failed", "charge"},
	} {
		h := new(runlog.History)
		h.Apply(runlog.StoredEvent{Kind: "started", At: 1})
		for i, name := range strings.Fields(c.steps) {
			name, fails := strings.CutPrefix(name, "!")
			e := runlog.StoredEvent{Kind: "ended", Step: name, StepKind: runlog.KindStep, Began: int64(2*i + 2), At: int64(2*i + 3), Number: 1}
			if fails {
				e.Error = wire.AppendError(nil, errors.New("not found"))
			}
			h.Apply(e)
		}
		h.Apply(runlog.StoredEvent{Kind: "failing", Error: wire.AppendError(nil, errors.New(c.failure))})
		h.Apply(runlog.StoredEvent{Kind: "finished", Status: runlog.StatusFailed, Error: h.Failure.Error})
		p, err := New(h, Request{})
		var dropped []string
		for _, s := range slices.DeleteFunc(h.SortedSteps(), func(s *runlog.Step) bool { return !p.Drops(s) }) {
			dropped = append(dropped, s.Step)
		}
		got := strings.Join(dropped, " ")
		if errors.Is(err, runlog.ErrCannotRestart) {
			got = "refused"
		}
		if got != c.want {
			t.Errorf("%q, failed with %q: the restart repeats %q (%v), want %q", c.steps, c.failure, got, err, c.want)
		}
	}
}

// Release 0.9.0 does not store which of the reached steps have changed, so one restart must accept them all.
func TestRestartAcceptsAllStepsOfAReportWithoutChanges(t *testing.T) {
	reached := runlog.DigestsOf([]string{"charge"})
	for name, c := range map[string]struct {
		report   runlog.StoredEvent
		accepted bool
	}{
		"release 0.9.0": {runlog.StoredEvent{Kind: "diverged", Entity: reached}, true},
		"changed":       {runlog.Encode(&runlog.Diverged{Reached: reached, Changed: reached, ListsChanges: true}), true},
		"matched":       {runlog.Encode(&runlog.Diverged{Reached: reached, ListsChanges: true}), false},
	} {
		h := new(runlog.History)
		h.Apply(runlog.StoredEvent{Kind: "started", At: 1})
		h.Apply(runlog.StoredEvent{Kind: "ended", Step: "charge", StepKind: runlog.KindStep, Began: 2, At: 3, Number: 1})
		h.Apply(c.report)
		accepts := Plan{History: h}.acceptedSteps()
		if got := accepts("charge"); got != c.accepted {
			t.Errorf("%s: the step is accepted: %t, want %t", name, got, c.accepted)
		}
	}
}
