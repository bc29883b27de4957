package downing

import (
	"slices"
	"testing"
)

// On a flapping network, the losing side can hear the winners once more just as they decide. It then
// needs time to miss them again, and starts its own wait from the beginning.
func TestTheMarginCoversALoserThatHasJustHeardTheWinners(t *testing.T) {
	const decidedAt, missedAgainAt = 7, 7 + 5
	loser := NewResolver(nodeID(2), "default", Settings{})
	loser.Step(at(0), ViewChanged{viewOf(2, 3, 0, 1)})
	loser.Step(at(decidedAt), ViewChanged{viewOf(2, 3)})
	now := at(missedAgainAt)
	out := loser.Step(now, ViewChanged{viewOf(2, 3, 0, 1)})
	for len(out.Down) == 0 && !out.Wake.IsZero() {
		now = out.Wake
		out = loser.Step(now, Tick{})
	}
	takeover := at(decidedAt).Add(Settings{}.Margin(3))
	if !slices.Contains(out.Down, nodeID(2)) || now.After(takeover) {
		t.Errorf("the loser downs %v at %v, want itself by the takeover at %v", out.Down, now, takeover)
	}
}
