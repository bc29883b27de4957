package margin

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

var start = time.Unix(0, 0)

func id(n int) member.ID { return member.ID{Address: member.Address{Host: "n", Port: n}, UID: 1} }

// view is of the members with these numbers, as member 1 sees it, whose rank is given.
func view(rank int, members ...int) *member.View {
	v := &member.View{Self: id(1)}
	for _, n := range members {
		m := member.Member{ID: id(n), Status: member.Up, UpNumber: 10 + n}
		if n == 1 {
			m.UpNumber = rank
		}
		v.Members = append(v.Members, m)
	}
	return v
}

// downed adds that these members were removed after they had been downed.
func downed(v *member.View, members ...int) *member.View {
	for _, n := range members {
		v.Departed = append(v.Departed, member.Departure{ID: id(n), End: member.Downed})
	}
	return v
}

func gone(w *Watch) (ids []int) {
	for _, d := range w.Gone() {
		ids = append(ids, d.Port)
	}
	return ids
}

// How a member went says whether it gets a margin, whichever views were looked at.
func TestWhoHasEndedGetsNoMargin(t *testing.T) {
	for end, want := range map[member.End]time.Duration{
		member.Silent: 7500 * time.Millisecond, member.Downed: 5 * time.Second, member.Exited: 0, member.Crashed: 0,
	} {
		w := NewWatch(func(int) time.Duration { return 5 * time.Second })
		w.See(start, nil, view(2, 1, 2))
		after := view(2, 1)
		after.Departed = []member.Departure{{ID: id(2), End: end}}
		w.See(start, view(2, 1, 2), after)
		if got := w.Until(id(2)).Sub(start); got != want {
			t.Errorf("end %d: a margin of %v, want %v", end, got, want)
		}
	}
}

func TestSettleLetsGoInOrder(t *testing.T) {
	w := NewWatch(func(members int) time.Duration { return time.Duration(members) * time.Second })
	w.See(start, nil, view(2, 1, 2, 3, 4))
	w.See(start, view(2, 1, 2, 3, 4), downed(view(2, 1, 3, 4), 2))
	w.See(start.Add(time.Second), view(2, 1, 3, 4), downed(view(2, 1, 4), 2, 3)) // one by one: it was a cluster of four for them
	if got, want := gone(&w), []int{2, 3}; !slices.Equal(got, want) {
		t.Fatalf("gone: %v, want %v", got, want)
	}
	for _, tt := range []struct {
		at   time.Duration
		over []int
	}{
		{4*time.Second - 1, nil},
		{4 * time.Second, []int{2}},
		{5*time.Second - 1, nil},
		{5 * time.Second, []int{3}},
	} {
		var over []int
		for _, d := range w.Settle(start.Add(tt.at)) {
			over = append(over, d.Port)
		}
		if !slices.Equal(over, tt.over) {
			t.Errorf("over after %v: %v, want %v", tt.at, over, tt.over)
		}
	}
}

func TestBlindness(t *testing.T) {
	for _, tt := range []struct {
		name  string
		first *member.View
		want  time.Time
	}{
		{"not a member yet", view(2, 2, 3), time.Time{}},
		{"it came later", view(2, 1, 2, 3), start.Add(3 * time.Second)},
		{"the first member of all", view(1, 1, 2, 3), start},
		{"the first member, after a removal", downed(view(1, 1, 2, 3), 4), start.Add(3 * time.Second)},
	} {
		w := NewWatch(func(members int) time.Duration { return time.Duration(members) * time.Second })
		w.See(start, nil, tt.first)
		if got := w.BlindUntil(); got != tt.want {
			t.Errorf("%s: blind until %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestNobodyIsBlindWhileAllWhoWentHaveEnded(t *testing.T) {
	w := NewWatch(func(int) time.Duration { return 7 * time.Second })
	first := view(2, 1, 2, 3)
	first.AllEnded = true
	w.See(start, nil, first)
	if got := w.BlindUntil(); got != start {
		t.Errorf("when all have ended: blind until %v, want %v", got, start)
	}
	w.See(start.Add(time.Second), first, view(2, 1, 2, 3))
	if got, want := w.BlindUntil(), start.Add(7*time.Second); got != want {
		t.Errorf("after late news of one that may go on: blind until %v, want %v", got, want)
	}
}

func TestLateNewsOfAnEvictionEndsTheMargin(t *testing.T) {
	w := NewWatch(func(int) time.Duration { return 5 * time.Second })
	removed, evicted := downed(view(2, 1), 2), view(2, 1)
	evicted.Evicted = []member.ID{id(2)}
	w.See(start, view(2, 1, 2), removed)
	w.See(start.Add(time.Second), removed, evicted)
	if got := w.Until(id(2)).Sub(start); got != time.Second {
		t.Errorf("the margin is %v, want 1s", got)
	}
}

// unended adds that the margin of a removed member began some time before start.
func unended(v *member.View, n int, ago time.Duration) *member.View {
	member.SetUnended(v, []member.Unended{{ID: id(n), Since: start.Add(-ago)}})
	return v
}

func TestAMarginBeginsWhenTheViewSays(t *testing.T) {
	w := NewWatch(func(int) time.Duration { return 20 * time.Second })
	removed := unended(downed(view(2, 1), 2), 2, 0)
	w.See(start, view(2, 1, 2), removed)
	w.See(start.Add(time.Second), removed, unended(downed(view(2, 1), 2), 2, 13*time.Second))
	if got := w.Until(id(2)).Sub(start); got != 7*time.Second {
		t.Errorf("the margin ends after %v, want 7s", got)
	}
	if w.BlindUntil().After(start) {
		t.Errorf("the watch is blind until %v, although it has seen the only removal", w.BlindUntil())
	}
}

func TestANewWatchWaitsOnlyForTheRestOfEarlierMargins(t *testing.T) {
	for ago, want := range map[time.Duration]time.Duration{0: 20 * time.Second, 25 * time.Second: 5 * time.Second, time.Hour: 0} {
		w := NewWatch(func(int) time.Duration { return 20 * time.Second })
		w.See(start, nil, unended(view(2, 1, 3), 2, ago))
		if got := w.BlindUntil().Sub(start); got != want {
			t.Errorf("after a removal %v ago, the watch is blind for %v, want %v", ago, got, want)
		}
	}
}
