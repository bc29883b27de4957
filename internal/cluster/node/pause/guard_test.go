package pause

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// Who was paused again while it was held has to ask again: answers from before
// the second pause may be as old as that.
func TestConfirmationsFromBeforeAPauseDoNotCountAfterIt(t *testing.T) {
	for _, first := range []string{"a pause", "an overdue decision"} {
		synctest.Test(t, func(t *testing.T) {
			p := New(nil, 3*time.Second)
			p.Beat()
			if first == "a pause" {
				time.Sleep(4 * time.Second)
			} else {
				p.CutAt(time.Now())
				time.Sleep(time.Second)
			}
			p.Beat()
			before := p.held.Load()
			if before == nil {
				t.Fatalf("after %s the node acts, want it held", first)
			}
			before.confirm(member.ID{UID: 1})
			p.CutAt(time.Time{})

			time.Sleep(4 * time.Second)
			p.Paused()
			now := p.held.Load()
			if now == before || len(now.confirmedBy()) > 0 || !now.woken {
				t.Errorf("after %s and another pause the same hold goes on with answers of %v, want a new one without", first, now.confirmedBy())
			}
			select {
			case <-before.over:
			default:
				t.Errorf("after %s and another pause: who waits for the former hold waits for ever", first)
			}
			if p.Beat(); p.held.Load() != now {
				t.Errorf("after %s: one gap was noticed twice", first)
			}
			if p.Paused(); p.held.Load() != now {
				t.Errorf("after %s: a gap that is over was noticed again", first)
			}
		})
	}
}

func TestMachineSuspensionIsAPause(t *testing.T) {
	for jump, want := range map[time.Duration]bool{time.Hour: true, 4 * time.Second: true, time.Second: false, -time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			p := New(nil, 3*time.Second)
			p.Beat()
			time.Sleep(time.Millisecond)
			p.wall = func(t time.Time) int64 { return t.Add(jump).UnixNano() }
			if p.Paused() != want || want && !p.held.Load().woken {
				t.Errorf("wall clock moved by %v: paused %v, want %v", jump, p.Paused(), want)
			}
			hold := p.held.Load()
			p.Beat()
			if p.Paused(); p.held.Load() != hold {
				t.Errorf("wall clock moved by %v: the gap was noticed twice", jump)
			}
		})
	}
}

// A suspension that is too short to be a pause still uses up an acknowledgement.
func TestAPermissionEndsByTheWallClockToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(nil, 3*time.Second)
		p.Beat()
		p.ExpireAt(time.Now().Add(2 * time.Second))
		if p.Paused() {
			t.Fatal("paused before the deadline")
		}
		p.wall = func(t time.Time) int64 { return t.Add(2500 * time.Millisecond).UnixNano() }
		if !p.Paused() {
			t.Error("the node acts after a suspension of 2.5 s, although its permission lasted 2 s")
		}
	})
}
