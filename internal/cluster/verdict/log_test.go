package verdict

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

var a, b, c = id("a"), id("b"), id("c")

func id(host string) member.ID {
	return member.ID{Address: member.Address{Host: host, Port: 1}, UID: 1}
}

// A fixture is a store that answers at once, unless it is down.
type fixture struct {
	now    time.Time
	slots  map[int]Entry
	down   bool
	unsent []Request // that have failed while the store was down
}

func newFixture() *fixture {
	return &fixture{now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), slots: map[int]Entry{}}
}

func (f *fixture) execute(r Request) Answer {
	if _, taken := f.slots[r.Slot]; r.Entry != nil && !taken {
		f.slots[r.Slot] = *r.Entry
	}
	if e, taken := f.slots[r.Slot]; taken {
		return Answer{Request: r, State: Taken, Held: e}
	}
	return Answer{Request: r, State: Free}
}

// run steps a log for 20 s, or until it names its own node.
func (f *fixture) run(l *Log, wanted ...member.ID) {
	for end := f.now.Add(20 * time.Second); f.now.Before(end) && !l.Names(l.self) && !l.Overruled(); f.now = f.now.Add(10 * time.Millisecond) {
		due, _ := l.Next(f.now, wanted, true, 3*time.Second)
		for _, r := range due {
			if f.down {
				f.unsent = append(f.unsent, r)
				l.Answered(f.now, Answer{Request: r})
			} else {
				l.Answered(f.now, f.execute(r))
			}
		}
	}
}

// want compares the slots with a text such as "a:b c:", which lists each writer and the members that it names.
func (f *fixture) want(t *testing.T, want string) {
	t.Helper()
	var got []string
	for slot := 1; slot <= len(f.slots); slot++ {
		text := f.slots[slot].By.Host + ":"
		for _, named := range f.slots[slot].Down {
			text += named.Host
		}
		got = append(got, text)
	}
	if strings.Join(got, " ") != want {
		t.Errorf("the log is %q, want %q", got, want)
	}
}

func TestTheLaterWriterFindsItsOwnName(t *testing.T) {
	f := newFixture()
	first, second := New(f.now, a, Summary{}), New(f.now, b, Summary{})
	f.run(second)
	f.run(first, b)
	f.run(second, a)
	f.want(t, "a:b")
	if !second.Names(b) {
		t.Error("the second writer has not read its own name")
	}
}

func TestAnUnansweredWriteCannotLandLater(t *testing.T) {
	f := newFixture()
	l := New(f.now, a, Summary{})
	f.run(l)
	f.down = true
	f.run(l, b)
	f.down = false
	f.run(l)
	for _, late := range f.unsent {
		f.execute(late)
	}
	f.want(t, "a:")
}

func TestANodeProposesOnlyAboveTheHighestSlotThatItHasHeardOf(t *testing.T) {
	f := newFixture()
	l := New(f.now, a, Summary{})
	l.Heard(2)
	f.run(l, b)
	f.want(t, "a: a: a:b")
}

func TestALostVerdictIsWrittenAgain(t *testing.T) {
	for _, reader := range []string{"the writer", "a joiner"} {
		f := newFixture()
		l := New(f.now, a, Summary{})
		f.run(l, b)
		if reader == "a joiner" {
			l = New(f.now, c, l.Summarize(nil))
		}
		clear(f.slots)
		f.run(l)
		f.want(t, fmt.Sprintf("%[1]s: %[1]s:b", l.self.Host))
	}
}

func TestANodeFindsItsNameInASlotThatWasLostAndRewritten(t *testing.T) {
	f := newFixture()
	l := New(f.now, a, Summary{})
	f.run(l, b)
	f.slots[1] = Entry{By: b, Down: []member.ID{a}}
	f.slots[2] = Entry{By: b, Down: []member.ID{c}}
	f.run(l)
	if !l.Names(a) {
		t.Error("the node has not read its own name")
	}
}

func TestAJoinerOfTheSideWhoseVerdictWasLostIsOverruled(t *testing.T) {
	f := newFixture()
	admitter := New(f.now, a, Summary{})
	f.run(admitter, b)
	joiner := New(f.now, c, admitter.Summarize(nil))
	f.slots[1] = Entry{By: b, Down: []member.ID{a}}
	f.run(joiner)
	if !joiner.Overruled() {
		t.Error("the joiner goes on, although the other side does not know it")
	}
	f.want(t, "b:a")
}

func TestASlotThatExpiresUnreadIsReported(t *testing.T) {
	f := newFixture()
	l := New(f.now, a, Summary{})
	due, _ := l.Next(f.now, nil, true, time.Second)
	l.Answered(f.now, Answer{Request: due[0], State: Expired})
	if !l.Expired() {
		t.Error("the log does not report it")
	}
}

func TestALargeVerdictTakesSeveralSlots(t *testing.T) {
	var many []member.ID
	for i := range 300 {
		many = append(many, id(fmt.Sprint(strings.Repeat("h", 240), i)))
	}
	f := newFixture()
	l := New(f.now, a, Summary{})
	f.run(l, many...)
	for slot, e := range f.slots {
		if size := len(e.String()); size > 2*maxEntryBytes {
			t.Errorf("slot %d has %d bytes", slot, size)
		}
	}
	if len(l.Named()) != len(many) || len(f.slots) != 3 {
		t.Errorf("%d slots name %d members, want 3 and %d", len(f.slots), len(l.Named()), len(many))
	}
}

func FuzzParseEntry(f *testing.F) {
	for _, seed := range []string{"1 a:1#2", "-5 [::1]:25520#7 b.example:1#3 c:2#4", "", "1", "1 a:1#", "x a:1#2"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		e, err := ParseEntry(text)
		if err != nil {
			return
		}
		again, err := ParseEntry(e.String())
		if err != nil || !again.equal(e) || !slices.Equal(again.Down, e.Down) {
			t.Errorf("%q is read as %v, which is read as %v, %v", text, e, again, err)
		}
	})
}
