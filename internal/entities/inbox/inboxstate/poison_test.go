package inboxstate

import (
	"slices"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/entities/inbox/note"
	storedriver "github.com/troupe-go/troupe/store/driver"
)

func TestSuspectsAreDeliveredAlone(t *testing.T) {
	started := immediateAt(5, 50)
	started.Error = note.Note{Starts: 1}.String()
	var h History
	for _, step := range []struct {
		what string
		page []storedriver.Message
		want int64 // the ID; 0 for the whole page
	}{
		{"sent after the crashes", []storedriver.Message{immediateAt(1, 10)}, 0},
		{"one was sent before", []storedriver.Message{immediateAt(2, 9), immediateAt(3, 20)}, 2},
		{"its neighbour", []storedriver.Message{immediateAt(3, 20), immediateAt(4, 9)}, 3},
		{"only one page is suspect", []storedriver.Message{immediateAt(4, 9)}, 0},
		{"an unfinished start", []storedriver.Message{started}, 5},
	} {
		if got := h.PlanLate(step.page, 10, 1, defaults).Suspect.ID; got != step.want {
			t.Errorf("%s: message %d is delivered alone, want %d", step.what, got, step.want)
		}
	}
}

func TestOnlyLostHostsCountAgainstASuspect(t *testing.T) {
	p := LatePlan{Suspect: immediateAt(1, 0)}
	var got []LateStep
	for _, host := range []uint64{1, 1, 2, 3, 3, 4} {
		p = new(History).PlanLate([]storedriver.Message{p.Suspect}, 10, host, defaults)
		got = append(got, p.Step)
	}
	want := []LateStep{DeliverSuspect, DeliverSuspect, DeliverExclusively, DeliverExclusively, DeliverExclusively, GiveUpSuspect}
	if !slices.Equal(got, want) {
		t.Errorf("steps %v, want %v", got, want)
	}
	if p.Suspect.Attempts != 3 || !strings.Contains(p.Cause, "host was lost") || strings.Contains(p.Cause, "crash") {
		t.Errorf("the dead letter has %d attempts and says %q", p.Suspect.Attempts, p.Cause)
	}
}
