package inboxstate

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// A driver feeds random events to a Machine, and keeps its own record of what the Machine owes.
type driver struct {
	Machine
	now           int64
	unread        []int64 // the due times of messages since the last read began
	delayEnds     int64
	timer         int64
	running, held bool
	hasCopy       bool
}

func (d *driver) event(r *rand.Rand) {
	d.now += r.Int64N(300)
	due := d.now + r.Int64N(3000) - 1000
	switch n := r.IntN(5); {
	case n == 0:
		d.Wake(due)
		d.unread = append(d.unread, due)
	case n == 1:
		d.hasCopy = true
	case d.held:
		d.held = false
		d.Release()
	case d.running:
		o := Outcome{Result: Result(r.IntN(5)), Next: due, Delay: firstStall}
		d.running = false
		d.Finish(o, d.now)
		if o.Result == Advanced {
			d.unread = append(d.unread, due)
		} else if o.Result != Moved {
			d.unread, d.delayEnds = append(d.unread, d.now), d.now+firstStall.Microseconds()
		}
	case d.timer != 0:
		d.now = max(d.now, d.timer)
		d.TimerFired()
	}
}

// step returns the invariant that the next command breaks, or "".
func (d *driver) step() string {
	command, sleep := d.Next(Conditions{Now: d.now, Horizon: d.now + second, HasCopy: d.hasCopy})
	if (command == Stay) != (d.running || d.held) {
		return "it acts exactly when it has no round and no hold"
	}
	if command == Stay {
		return ""
	}
	if d.hasCopy && command != DeliverCopy {
		d.unread = append(d.unread, d.now)
	}
	d.hasCopy, d.timer, d.running = false, 0, command == Read || command == DeliverCopy
	isDue := len(d.unread) > 0 && slices.Min(d.unread) <= d.now
	switch {
	case d.running && d.now < d.delayEnds:
		return "nothing shortens a delay"
	case command == DeliverCopy && isDue:
		return "a copy overtakes nothing"
	case command == Close && len(d.unread) > 0:
		return "no wake-up is lost"
	case command == Sleep && !d.IsDelayed(d.now) && d.now+sleep.Microseconds() != slices.Min(d.unread):
		return "it sleeps until the first message is due"
	case command == Read:
		d.unread = nil
	case command == Sleep:
		d.timer = d.now + sleep.Microseconds()
	}
	return ""
}

func TestTheMachineKeepsItsInvariants(t *testing.T) {
	seen := map[State]bool{}
	for seed := range uint64(2000) {
		r, d := rand.New(rand.NewPCG(seed, 0)), driver{now: second, held: seed%4 == 0}
		if d.held {
			d.Hold()
		}
		for i := 0; i < 100 && d.State() != Closed; i++ {
			d.event(r)
			if broken := d.step(); broken != "" {
				t.Fatalf("seed %d, event %d: violated that %s: %+v", seed, i, broken, d)
			}
			seen[d.State()] = true
		}
	}
	if len(seen) != int(Closed)+1 {
		t.Errorf("only these states were reached: %v", seen)
	}
}

func TestWhatFollowsARound(t *testing.T) {
	for result, want := range map[Result]struct {
		sleep     time.Duration // while the quota of retries is in use
		wakeOwner bool          // if the entity then moves
	}{
		Advanced: {time.Second, true},
		Blocked:  {time.Minute, true},
		Stalled:  {firstStall, true},
		NoOwner:  {firstStall, false},
	} {
		var m Machine
		m.Wake(AtOnce)
		c := Conditions{Now: second, Horizon: 100 * second, RetryPause: time.Minute}
		m.Next(c)
		m.Finish(Outcome{Result: result, Next: 2 * second, Delay: firstRetry}, c.Now)
		_, sleep := m.Next(c)
		c.Now, c.RetryPause = c.Horizon, 0
		m.Next(c)
		if wakeOwner := m.Finish(Outcome{Result: Moved}, c.Now); sleep != want.sleep || wakeOwner != want.wakeOwner {
			t.Errorf("result %d: sleeps %v, wakes the owner %v; want %+v", result, sleep, wakeOwner, want)
		}
	}
}
