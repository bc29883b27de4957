package inboxstate

import (
	"slices"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/entities/inbox/note"
)

func TestSuspectsAreDeliveredAlone(t *testing.T) {
	started := immediateAt(5, 50).With(0, note.Note{Starts: 1})
	var h History
	for _, step := range []struct {
		what string
		page []note.Decoded
		want int64 // the ID; 0 for the whole page
	}{
		{"sent after the crashes", []note.Decoded{immediateAt(1, 10)}, 0},
		{"one was sent before", []note.Decoded{immediateAt(2, 9), immediateAt(3, 20)}, 2},
		{"its neighbour", []note.Decoded{immediateAt(3, 20), immediateAt(4, 9)}, 3},
		{"only one page is suspect", []note.Decoded{immediateAt(4, 9)}, 0},
		{"an unfinished start", []note.Decoded{started}, 5},
	} {
		var got int64
		if p := h.PlanLate(step.page, 10, 1, defaults); p.Step != DeliverPage {
			got = p.Suspect.ID
		}
		if got != step.want {
			t.Errorf("%s: message %d is delivered alone, want %d", step.what, got, step.want)
		}
	}
}

func TestOnlyLostHostsCountAgainstASuspect(t *testing.T) {
	p := LatePlan{Suspect: immediateAt(1, 0)}
	var got []LateStep
	for _, host := range []uint64{1, 1, 2, 3, 3, 4} {
		p = new(History).PlanLate([]note.Decoded{note.Decode(p.Suspect.Message)}, 10, host, defaults)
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
