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
		{"!coupon charge", "address not found", ""},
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

// Release 0.9.0 does not store which of the reached steps have changed, so its report must excuse them all.
func TestTheReportOfARunThatHasGoneOnExcusesItsSteps(t *testing.T) {
	reached := runlog.DigestsOf([]string{"charge"})
	for name, c := range map[string]struct {
		report   runlog.StoredEvent
		accepted bool
	}{
		"release 0.9.0": {runlog.StoredEvent{Kind: "diverged", Entity: reached}, true},
		"changed":       {runlog.Encode(&runlog.Diverged{Reached: reached, Changed: reached, ListsChanges: true}), true},
		"matched":       {runlog.Encode(&runlog.Diverged{Reached: reached, ListsChanges: true}), false},
		"passed over":   {runlog.Encode(&runlog.Diverged{ListsChanges: true}), true},
		"a stall":       {runlog.Encode(&runlog.Diverged{ListsChanges: true, Stalls: true}), false},
	} {
		h := new(runlog.History)
		h.Apply(runlog.StoredEvent{Kind: "started", At: 1})
		h.Apply(runlog.Encode(&runlog.Ended{StepInfo: runlog.StepInfo{Step: "charge", Kind: runlog.KindStep, Check: runlog.CheckID}}))
		h.Apply(c.report)
		h.Apply(runlog.Encode(new(runlog.Woken)))
		for _, when := range []string{"before", "after"} {
			if got := !h.IsChecked(h.Steps["charge"]); got != c.accepted {
				t.Errorf("%s, %s a compaction: the step is excused: %t, want %t", name, when, got, c.accepted)
			}
			h.Compact()
		}
	}
}

// Release 0.12.0 stores the same report whether or not the run goes on.
func TestAnOlderReportExcusesNothingIfItHasStalledTheRun(t *testing.T) {
	for stall, wantChecked := range map[string]bool{"the replay has diverged: the report": true, "panicked": false} {
		h := new(runlog.History)
		h.Apply(runlog.StoredEvent{Kind: "started", At: 1})
		h.Apply(runlog.Encode(&runlog.Ended{StepInfo: runlog.StepInfo{Step: "charge", Kind: runlog.KindStep, Check: runlog.CheckID}}))
		h.Apply(runlog.Encode(&runlog.Diverged{Text: "the report", ListsChanges: true}))
		h.Apply(runlog.Encode(runlog.NewStalled(errors.New(stall), true)))
		_, refusal := NewSkip(h)
		h.Apply(runlog.Encode(new(runlog.Woken)))
		if got := h.IsChecked(h.Steps["charge"]); got != wantChecked || (refusal == nil) != wantChecked {
			t.Errorf("stalled with %q: the step is checked: %t, and a skip returns %v; want %t", stall, got, refusal, wantChecked)
		}
	}
}
