package observe

import (
	"testing"
	"time"
)

func TestMarginIsReportedUntilTheCoordinatorsCanHaveEnded(t *testing.T) {
	end := time.Unix(1000, 0)
	for _, c := range []struct {
		after   time.Duration
		waiting int
		want    bool
	}{
		{-time.Millisecond, 0, true},
		{0, 0, false},
		{300 * time.Millisecond, 1, true},
		{RemovalLag, 1, false},
	} {
		p := Placement{Waiting: func() int { return c.waiting }}
		if got := p.inMargin(end.Add(c.after), Peer{MarginEnd: end}); got != c.want {
			t.Errorf("%v after the margin, with %d waiting messages: got %v", c.after, c.waiting, got)
		}
	}
}
