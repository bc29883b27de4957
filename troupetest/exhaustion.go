package troupetest

import "sync"

// An exhaustion lets the attempts of one step or task run out, although each has had its effect.
type exhaustion struct {
	timeline *timeline

	mu      sync.Mutex
	target  int            // the number of that step or task, or 0
	numbers map[string]int // from 1, by idempotency key
}

// planExhaustion gives the odd seeds one more fault. They take the steps and tasks in turn.
func planExhaustion(seed int, over extent) []fault {
	if seed%2 == 0 || over.effects == 0 {
		return nil
	}
	return []fault{{effect: 1 + seed/2%over.effects}}
}

func (x *exhaustion) losesReply(key, name string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.numbers[key] == 0 {
		x.numbers[key] = len(x.numbers) + 1
		if len(x.numbers) == x.target {
			x.timeline.add(crucial, "FAULT: each attempt of %q times out after its effect, until they run out", name)
		}
	}
	return x.numbers[key] == x.target
}

// end stops the fault, and returns the number of steps and tasks so far.
func (x *exhaustion) end() (effects int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.target = 0
	return len(x.numbers)
}
