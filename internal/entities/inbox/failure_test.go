package inbox

import (
	"errors"
	"fmt"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/inbox/inboxstate"
	"github.com/troupe-go/troupe/internal/entities/inbox/note"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

func TestWhichFailuresUseNoAttempt(t *testing.T) {
	full := fmt.Errorf("send: %w", store.ErrBacklog)
	for name, c := range map[string]struct {
		err         error
		age         time.Duration
		final, want bool
	}{
		"an ordinary error":         {err: errors.New("failure")},
		"a full inbox":              {err: full, age: inboxstate.DeadlockAfter - time.Minute, want: true},
		"full for too long":         {err: full, age: inboxstate.DeadlockAfter},
		"a final error":             {err: full, final: true},
		"a method that no node has": {err: &UndeclaredError{Name: "new", Err: errors.New("unknown")}},
	} {
		q := &Queue{service: &Service{peers: peers{link: new(link)}}, limits: inboxstate.NewLimits(10, time.Hour, 0)}
		d := &Delivery{Decoded: note.Decode(&driver.Message{Sent: time.Now().Add(-c.age).UnixMicro()}), err: c.err, final: c.final}
		decision := inboxstate.Decide(d.Decoded, inboxstate.Failure{Obstacle: q.findObstacle(d)}, q.limits, time.Now(), 0)
		if got := decision.Action == inboxstate.Wait; got != c.want {
			t.Errorf("%s: waits = %v, want %v", name, got, c.want)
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
