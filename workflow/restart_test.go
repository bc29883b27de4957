package workflow

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/wire"
)

func TestRestartOfAFailureWithoutStoredCauses(t *testing.T) {
	for _, c := range []struct{ steps, failure, want string }{
		{"!coupon charge", "address not found", "refused"},
		{"!coupon charge", "no address", ""},
		{"!coupon charge !ship", "ship: not found", "ship"},
		{"reserve !charge", "payment failed", "charge"},
	} {
		h := new(history)
		h.apply(storedEvent{Kind: "started", At: 1})
		for i, name := range strings.Fields(c.steps) {
			name, fails := strings.CutPrefix(name, "!")
			e := storedEvent{Kind: "ended", Step: name, StepKind: KindStep, Began: int64(2*i + 2), At: int64(2*i + 3), Number: 1}
			if fails {
				e.Error = wire.AppendError(nil, errors.New("not found"))
			}
			h.apply(e)
		}
		h.apply(storedEvent{Kind: "failing", Error: wire.AppendError(nil, errors.New(c.failure))})
		h.apply(storedEvent{Kind: "finished", Status: Failed, Error: h.failure.Error})
		p, err := planRestart(h, restartRequest{})
		var dropped []string
		for _, s := range slices.DeleteFunc(sortedSteps(h), func(s *step) bool { return !p.drops(s) }) {
			dropped = append(dropped, s.Step)
		}
		got := strings.Join(dropped, " ")
		if errors.Is(err, ErrCannotRestart) {
			got = "refused"
		}
		if got != c.want {
			t.Errorf("%q, failed with %q: the restart repeats %q (%v), want %q", c.steps, c.failure, got, err, c.want)
		}
	}
}
