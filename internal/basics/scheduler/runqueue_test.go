package scheduler

import (
	"slices"
	"testing"
)

func TestNewChildrenGetEverySecondTurnYoungestFirst(t *testing.T) {
	var q runQueue
	names := map[*Task]string{}
	for _, name := range []string{"a", "b", "c"} {
		parent, child := new(Task), new(Task)
		names[parent], names[child] = name, name+"'s child"
		q.push(parent, false)
		q.push(child, true)
	}
	var got []string
	for c := q.pop(); c != nil; c = q.pop() {
		got = append(got, names[c])
	}
	// The first turn is the oldest child's.
	want := []string{"a's child", "a", "c's child", "b", "b's child", "c"}
	if !slices.Equal(got, want) || q.pop() != nil {
		t.Errorf("got %q, want %q and nothing more", got, want)
	}
}

// Neither a stream of new children nor one of others keeps anyone waiting for ever.
func TestRunQueueServesAll(t *testing.T) {
	const patience = 3000
	for _, child := range []bool{false, true} {
		var q runQueue
		for range 10 {
			q.push(new(Task), true)
			q.push(new(Task), false)
		}
		last := new(Task)
		q.push(last, child)
		turns := 0
		for c := q.pop(); c != last; c = q.pop() {
			if turns++; turns == patience {
				t.Errorf("child %v: not served within %d turns", child, turns)
				break
			}
			q.push(new(Task), true)
			q.push(c, false)
		}
	}
}
