package limit

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store/driver"
)

// A rig has an arbiter and one client, whose reports arrive at once.
type rig struct {
	t       *testing.T
	policy  Policy
	arbiter *Arbiter
	client  *Reporter
	out     Output
	now     int64
	resets  int
}

func newRig(t *testing.T, declared Numbers) *rig {
	r := &rig{t: t, policy: Policy{Declared: declared}, client: NewReporter(Client{}), now: int64(time.Hour)}
	r.move()
	return r
}

func (r *rig) move() { r.arbiter = NewArbiter(r.policy.Settings(), r.out.Record, r.now) }

func (r *rig) change(key uint64, c Change) {
	next, err := r.policy.Overrides.With(c, key, r.now)
	if err != nil {
		r.t.Fatal(err)
	}
	r.policy.Overrides = *next
	r.arbiter.Set(r.now, r.policy.Settings())
}

func (r *rig) add(key uint64, tickets int) {
	for range tickets {
		r.client.Add(Ticket{Key: key})
	}
}

// after reports all changes after some time, and returns the grants.
func (r *rig) after(d time.Duration) (granted []Ticket) {
	r.now += int64(d)
	for more := true; more; more = !r.out.Answer.Accepted || r.client.Pending() {
		report := r.client.Report(reportPage, false)
		r.out = r.arbiter.Step(r.now, []int64{0}, &report)
		if report.Reset && r.out.Answer.Accepted {
			r.resets++
		}
		for _, id := range r.client.Answered(r.out.Answer) {
			granted = append(granted, *r.client.tickets[id])
		}
	}
	return granted
}

func (r *rig) heldBy(key uint64) (n int) {
	for _, t := range r.client.tickets {
		if t.Held && t.Key == key {
			n++
		}
	}
	return n
}

func randomChange(random *rand.Rand) Change {
	count, rate := new(1+random.IntN(4)), &Rate{1 + random.IntN(60), time.Second}
	changes := []Change{
		{Pause: true},
		{Resume: true},
		{Resume: true},
		{Reset: true},
		{Numbers: Numbers{PerKey: count}},
		{Numbers: Numbers{KeyRate: rate}},
		{All: true, Numbers: Numbers{Total: count}},
		{All: true, Numbers: Numbers{Rate: rate}},
	}
	c := changes[random.IntN(len(changes))]
	c.All = c.All || random.IntN(4) == 0
	return c
}

// A window has the grants since a rate was set.
type window struct {
	rate   *Rate
	grants []int64
}

func (w *window) follow(rate *Rate) {
	if rate != w.rate {
		*w = window{rate: rate}
	}
}

func (w *window) add(t *testing.T, now int64) {
	for i, at := range w.grants {
		if n, span := len(w.grants)-i, time.Duration(now-at); time.Duration(n)*w.rate.interval() > span+defaultBurst {
			t.Fatalf("%d grants in %v under %v", n+1, span, w.rate)
		}
	}
	w.grants = append(w.grants, now)
}

func TestEveryGrantKeepsTheNumbersOfItsTime(t *testing.T) {
	tier.Need(t, tier.Full)
	for seed := range tier.Size(30, 500) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			const keys = 4
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			r := newRig(t, Numbers{PerKey: new(2), Total: new(5), KeyRate: &Rate{5, time.Second}})
			var windows [keys + 1]window
			for range 2000 {
				key, n := random.Uint64N(keys), random.IntN(100)
				switch {
				case n < 20:
					r.add(key, 1)
				case n < 40:
					release(r.client)
				case n < 43:
					r.change(key, randomChange(random))
				case n < 44:
					r.move()
				case n < 46:
					r.client.Failed()
				}
				o := r.policy.Overrides
				windows[keys].follow(r.policy.Numbers().Rate)
				for key := range uint64(keys) {
					windows[key].follow(r.policy.KeyNumbers(o.Keys[key]).KeyRate)
				}
				for _, g := range r.after(10 * time.Millisecond) {
					paused := o.All.PausedAt != 0 || o.Keys[g.Key].PausedAt != 0
					if paused || r.heldBy(g.Key) > *r.policy.KeyNumbers(o.Keys[g.Key]).PerKey || r.client.Held() > *r.policy.Numbers().Total {
						t.Fatalf("key %d has got permit %d of %d under %+v", g.Key, r.heldBy(g.Key), r.client.Held(), o)
					}
					windows[g.Key].add(t, r.now)
					windows[keys].add(t, r.now)
				}
			}
			for key := range uint64(keys + 1) {
				r.change(key, Change{All: key == keys, Resume: true})
			}
			for range 600 {
				release(r.client)
				r.after(time.Second)
			}
			if q := r.arbiter.queue; len(q.keys) != 0 || q.competing != 0 {
				t.Errorf("%d keys are left, and %d compete", len(q.keys), q.competing)
			}
		})
	}
}

func TestABlockedKeyLeavesTheTotalToOthers(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, c := range []Change{{Pause: true}, {Numbers: Numbers{KeyRate: &Rate{1, time.Minute}}}} {
		r := newRig(t, Numbers{Total: new(10)})
		r.change(1, c)
		r.add(1, 100_000)
		r.after(0)
		release(r.client)
		r.add(2, 20)
		r.after(time.Second)
		if r.heldBy(2) != 10 {
			t.Errorf("%v: another key holds %d permits, want 10", c, r.heldBy(2))
		}
	}
}

func TestAKeyThatReturnsGainsNoGrant(t *testing.T) {
	r := newRig(t, Numbers{KeyRate: &Rate{1, 10 * time.Second}})
	grants := 0
	for range 100 {
		id := r.client.Add(Ticket{})
		grants += len(r.after(time.Second))
		r.client.Remove(id)
		r.after(0)
	}
	if grants != 10 {
		t.Errorf("%d grants in 100 s, want 10", grants)
	}
}

func TestPassingKeysAreForgotten(t *testing.T) {
	r := newRig(t, Numbers{KeyRate: &Rate{1, 3 * time.Second}})
	q := &r.arbiter.queue
	for batch := range tier.Size(20, 1000) {
		for i := range 1000 {
			r.add(uint64(1000*batch+i), 1)
		}
		granted := r.after(time.Second)
		if len(granted) != 1000 || len(q.keys) > 3000 {
			t.Fatalf("%d grants and %d keys, want 1000 and at most 3000", len(granted), len(q.keys))
		}
		release(r.client)
	}
	for now := r.now; now != 0; { // the client's node has gone
		now = r.arbiter.Step(now, nil, nil).Due
	}
	if left := len(q.keys) + len(q.idle) + len(q.throttled); left != 0 {
		t.Errorf("%d keys and timers are left", left)
	}
}

// run keeps each permit for the seconds that takes returns, and calls ended as it releases one.
func (r *rig) run(seconds int, takes func(key uint64) int, ended func(key uint64)) {
	ending := map[int][]Ticket{}
	for second := range seconds {
		for _, t := range ending[second] {
			r.client.Remove(t.ID)
			ended(t.Key)
		}
		for _, t := range r.after(time.Second) {
			end := second + takes(t.Key)
			ending[end] = append(ending[end], t)
		}
	}
}

func TestKeysShareTheTime(t *testing.T) {
	takes := []int{1, 2, 10, 30, 60, 120, 480, 480, 480, 480}
	for _, total := range []int{1, 2, 4} {
		r, used := newRig(t, Numbers{Total: &total}), make([]int, len(takes))
		for key := range takes {
			r.add(uint64(key), 5)
		}
		r.run(50_000, func(key uint64) int { return takes[key] }, func(key uint64) {
			used[key] += takes[key]
			r.add(key, 1)
		})
		if slices.Max(used) > slices.Min(used)*5/4 {
			t.Errorf("under Total(%d), keys whose attempts take %v s have used %v s", total, takes, used)
		}
	}
}

func TestTimeThatNobodyWantedDoesNotCount(t *testing.T) {
	r, done := newRig(t, Numbers{Total: new(4)}), map[uint64]int{}
	r.add(0, 10)
	r.add(1, 1)
	second := func(uint64) int { return 1 }
	r.run(3600, second, func(key uint64) { r.add(key, 1) })
	release(r.client)
	for key := range uint64(8) {
		r.add(key, 100)
	}
	r.run(60, second, func(key uint64) { done[key]++ })
	if done[0] < 20 {
		t.Errorf("after key 0 has used the spare permits for an hour, the keys get %v", done)
	}
}

func TestNewKeysStarveNoOldOne(t *testing.T) {
	r := newRig(t, Numbers{Total: new(1)})
	r.add(0, 3)
	r.add(1, 1)
	last, done := uint64(1), 0
	r.run(10_000, func(key uint64) int { return max(10-10*int(key), 1) }, func(key uint64) {
		if key == 0 {
			done++
		}
		for range 2 { // faster than they are served
			last++
			r.add(last, 1)
		}
	})
	if done != 3 {
		t.Errorf("%d of the old key's 3 attempts have ended", done)
	}
}

func TestChangesCauseNoReset(t *testing.T) {
	r := newRig(t, Numbers{})
	r.add(0, 1000)
	for i := range 500 {
		r.change(0, Change{All: true, Numbers: Numbers{Total: new(i + 1)}})
		granted := r.after(10 * time.Millisecond)
		if len(granted) != 1 || r.resets != 1 {
			t.Fatalf("change %d gives %d grants after %d resets, want 1 and the first", i, len(granted), r.resets)
		}
	}
}

func TestTheLargestOverridesFitOneValue(t *testing.T) {
	o := Overrides{Keys: map[uint64]Override{}}
	for i := range uint64(maxOverrides) {
		o.Keys[^i] = Override{make([]byte, maxKeyBytes/maxOverrides), Numbers{PerKey: new(math.MaxInt), KeyRate: &Rate{math.MaxInt, longestRate}}, math.MaxInt64}
	}
	data, err := cbor.Marshal(o)
	if err != nil || len(data) > driver.MaxValue*9/10 {
		t.Errorf("they take %d bytes: %v", len(data), err)
	}
	_, another := o.With(Change{Pause: true}, 0, 1)
	_, all := o.With(Change{All: true, Pause: true}, 0, 1)
	fewer, err := o.With(Change{Reset: true, Resume: true}, math.MaxUint64, 1)
	if another == nil || all != nil || err != nil || len(fewer.Keys) != maxOverrides-1 {
		t.Errorf("another key gives %v, a pause of all %v, and a removal %v; want only the first refused", another, all, err)
	}
}
