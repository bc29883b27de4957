package overload

import (
	"testing"
	"time"
)

// behind returns a workflow whose runs have been late for 20 s, in which 100 a second have finished. Of each kind of
// caller, it also returns the starts that were admitted in the last 10 s. The patient ones were ten times as many.
func behind() (s *Starts, now time.Time, impatient, patient int) {
	s, now = new(Starts), start
	count := func(n *int, limit time.Duration) {
		admitted := s.Admit(now, now, limit)
		if admitted && now.Sub(start) >= 10*sec {
			*n++
		}
	}
	for ; now.Sub(start) < 20*sec; now = now.Add(10 * ms) {
		s.Late(now)
		s.Finished(now)
		for range 10 {
			count(&patient, time.Minute)
		}
		count(&impatient, Patience)
	}
	return s, now, impatient, patient
}

func TestBothKindsOfCallerShareHalfOfTheFinishedRuns(t *testing.T) {
	_, _, impatient, patient := behind()
	if min(impatient, patient) < 200 || max(impatient, patient) > 250 {
		t.Errorf("while 1,000 runs finished, %d impatient and %d patient starts were admitted", impatient, patient)
	}
}

func TestStartsFromBeforeAndAfterThePacingAreAdmitted(t *testing.T) {
	s, now, _, _ := behind()
	later := now.Add(time.Minute)
	for _, c := range []struct{ now, arrived time.Time }{{now, start}, {later, later}} {
		for i := range 10_000 {
			admitted := s.Admit(c.now, c.arrived, Patience)
			if !admitted {
				t.Fatalf("start %d, which arrived after %v, is refused", i, c.arrived.Sub(start))
			}
		}
	}
}

func TestSlowStepsAndFewSlotsAreNoSignOfOverload(t *testing.T) {
	for _, c := range []struct {
		slots, committing, queued int
		want                      bool
	}{{1000, 900, 5000, true}, {1000, 200, 5000, false}, {4, 4, 5000, false}, {1000, 900, 0, false}} {
		if got := SlotsAwaitStore(c.slots, c.committing, c.queued); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
