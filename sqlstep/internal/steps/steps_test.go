package steps

import (
	"fmt"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	membership "github.com/troupe-go/troupe/internal/basics/member"
)

func TestSharesLeaveAPartOfThePool(t *testing.T) {
	for connections, want := range map[int][2]int{0: {16, 1}, 1: {1, 1}, 2: {1, 1}, 6: {5, 1}, 20: {15, 5}} {
		if running, patient := shares(true, connections); [2]int{running, patient} != want {
			t.Errorf("shares of %d connections = %d and %d, want %v", connections, running, patient, want)
		}
	}
}

func TestBlockedStepsUseLessThanOneConnection(t *testing.T) {
	for _, crowd := range []int{1, 40, 5000} {
		var history setbacks
		var pause time.Duration
		for range 20 {
			pause, _ = history.add(setback{obstacle: locked, lockWait: maxLockWait}, time.Time{}, limits{}, crowd, 0)
		}
		if used := float64(crowd) * float64(maxLockWait) / float64(maxLockWait+pause); used >= 1 || used < 0.4 {
			t.Errorf("%d steps pause for %v and use %.2f connections, want 0.4 to 1", crowd, pause, used)
		}
	}
}

func TestShortWaitsFailAnAttemptOnlyWithoutPatientTurns(t *testing.T) {
	for patientTurns, want := range map[bool]int{true: 100, false: 4} {
		var history setbacks
		for again := true; again && history.count < 100; {
			_, again = history.add(setback{obstacle: locked, lockWait: maxLockWait}, time.Time{}, limits{blocked: 4 * maxLockWait, patientTurns: patientTurns}, 1, 0)
		}
		if history.count != want {
			t.Errorf("with patient turns %t: got %d transactions, want %d", patientTurns, history.count, want)
		}
	}
}

func TestOnlyTransactionsOfRemovedNodesAreEnded(t *testing.T) {
	const present, departed, unknown, joining = 1, 2, 3, 4
	view := &troupe.View{
		Members:  []troupe.Member{{ID: troupe.ID{UID: present}}},
		Departed: []membership.Departure{{ID: troupe.ID{UID: departed}}},
	}
	tags, began := []int64{present, departed, unknown, joining}, time.Now()
	removed, strangers := removedTags(view, tags, nil, began)
	if got := fmt.Sprint(removed); got != "[2]" {
		t.Errorf("at first: got %s, want [2]", got)
	}
	view.Members = append(view.Members, troupe.Member{ID: troupe.ID{UID: joining}})
	removed, strangers = removedTags(view, tags, strangers, began.Add(strangerGrace))
	if got := fmt.Sprint(removed); got != "[2 3]" {
		t.Errorf("after the grace period: got %s, want [2 3]", got)
	}
	if _, strangers = removedTags(view, nil, strangers, began); len(strangers) > 0 {
		t.Errorf("without transactions: got the strangers %v, want none", strangers)
	}
}
