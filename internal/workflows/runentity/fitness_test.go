package runentity

import (
	"testing"

	"github.com/troupe-go/troupe/internal/entities/work"
)

func TestATrialGrowsWithEachRepeatUntilTheMethodHasLongBeenFit(t *testing.T) {
	var s standing
	trial := func() (answers int) {
		for ; !s.qualifies(); answers++ {
			s = s.after(work.Fit, false)
		}
		return answers
	}
	for i, c := range []struct{ want, goodCalls int }{{3, 0}, {24, forgiveAfter - 1}, {192, forgiveAfter + 1}, {24, 0}} {
		if got := trial(); got != c.want {
			t.Errorf("trial %d takes %d answers, want %d", i, got, c.want)
		}
		for range c.goodCalls {
			s = s.after(work.Fit, false)
		}
		s = s.after(work.Doubtful, true)
	}
}
