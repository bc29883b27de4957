package scheduler

import "testing"

func TestLingeringIsLearned(t *testing.T) {
	var l Linger
	tried := 0
	for range 4 * probe {
		if l.Pays() {
			tried++
			l.Paid(false)
		}
	}
	if tried != 4 {
		t.Errorf("lingered %d of %d times while nothing came, want 4", tried, 4*probe)
	}
	for !l.Pays() {
	}
	l.Paid(true)
	for i := range 2 * probe {
		if !l.Pays() {
			t.Fatalf("gave up lingering at wait %d, though it paid", i)
		}
		l.Paid(true)
	}
	l.Pays()
	l.Paid(false)
	if l.Pays() && l.waits%probe != 0 {
		t.Error("went on lingering after nothing had come")
	}
}
