package inbox

import (
	"errors"
	"fmt"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
)

func TestWhichFailuresUseNoAttempt(t *testing.T) {
	full := fmt.Errorf("send: %w", store.ErrBacklog)
	for name, c := range map[string]struct {
		err         error
		age         time.Duration
		final, want bool
	}{
		"an ordinary error":         {err: errors.New("failure")},
		"a full inbox":              {err: full, age: maxBackpressure - time.Minute, want: true},
		"full for too long":         {err: full, age: maxBackpressure},
		"a final error":             {err: full, final: true},
		"a method that no node has": {err: &UndeclaredError{Name: "new", Err: errors.New("unknown")}},
	} {
		q := &Queue{service: &Service{peers: peers{link: new(link)}}, limits: Limits{RollOut: time.Hour}}
		d := &Delivery{Message: &store.Message{Sent: time.Now().Add(-c.age).UnixMicro()}, err: c.err, final: c.final}
		if got := q.excused(d); got != c.want {
			t.Errorf("%s: excused = %v, want %v", name, got, c.want)
		}
	}
}

func TestInquiryAboutAMethod(t *testing.T) {
	self, peer, m := troupe.ID{UID: 1}, troupe.ID{UID: 2}, method{"type", "new"}
	alone := &troupe.View{Self: self, Members: []troupe.Member{{ID: self}}}
	both := &troupe.View{Self: self, Members: []troupe.Member{{ID: self}, {ID: peer}}}
	var p peers
	for _, step := range []struct {
		what     string
		at       time.Duration
		view     *troupe.View
		answer   bool // arrives before the step
		may, ask bool
	}{
		{"first sight", 0, both, false, true, true},
		{"just asked", answerWithin / 4, both, false, true, false},
		{"no answer in time", answerWithin, both, false, false, true},
		{"a late answer", time.Hour, both, true, true, false},
		{"the declarer has left", time.Hour, alone, false, false, true},
	} {
		if step.answer {
			p.receive(peer, frame{Declared: &m})
		}
		if may, ask := p.inquire(step.view, m, time.Unix(0, 0).Add(step.at)); may != step.may || ask != step.ask {
			t.Errorf("%s: may %v, ask %v; want %v, %v", step.what, may, ask, step.may, step.ask)
		}
	}
}

func TestTrialDeliversItsSuspectsAlone(t *testing.T) {
	started := immediateAt(5, 50)
	started.Error = note{starts: 1}.String()
	var tr trial
	for _, step := range []struct {
		what string
		page []store.Message
		want int64 // the ID; 0 for the whole page
	}{
		{"sent after the crashes", []store.Message{immediateAt(1, 10)}, 0},
		{"one was sent before", []store.Message{immediateAt(2, 9), immediateAt(3, 20)}, 2},
		{"its neighbour", []store.Message{immediateAt(3, 20), immediateAt(4, 9)}, 3},
		{"only one page is suspect", []store.Message{immediateAt(4, 9)}, 0},
		{"an unfinished start", []store.Message{started}, 5},
	} {
		var got int64
		if m := tr.next(step.page, 10); m != nil {
			got = m.ID
		}
		if got != step.want {
			t.Errorf("%s: message %d is delivered alone, want %d", step.what, got, step.want)
		}
	}
}

func TestVerdictsOfOlderNodes(t *testing.T) {
	for text, want := range map[string]Verdict{
		"panic: bug":        Unresolved,
		"temporary failure": Refused,
	} {
		if got := VerdictOf(fmt.Errorf("%w: %s", ErrDeadLetter, text)); got != want {
			t.Errorf("%s: verdict %d, want %d", text, got, want)
		}
	}
}
