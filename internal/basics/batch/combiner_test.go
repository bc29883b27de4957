package batch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A database takes a fixed time for a request. It records when each has begun, and its number of calls.
type database struct {
	Combiner
	latency time.Duration
	began   time.Time
	callers sync.WaitGroup

	logMu    sync.Mutex
	requests []string
}

func newDatabase(latency time.Duration) *database {
	d := &database{latency: latency, began: time.Now()}
	d.Prepare = func(calls []*Call) func(context.Context) {
		return func(ctx context.Context) {
			err := d.serve(ctx, len(calls))
			for _, c := range calls {
				if c.Item != "unshareable" {
					c.Answer(err)
				}
			}
		}
	}
	return d
}

func (d *database) serve(ctx context.Context, calls int) error {
	d.logMu.Lock()
	d.requests = append(d.requests, fmt.Sprint(calls, " at ", time.Since(d.began)))
	d.logMu.Unlock()
	select {
	case <-time.After(d.latency):
	case <-ctx.Done():
	}
	return ctx.Err()
}

// start returns where the call's error will be.
func (d *database) start(ctx context.Context, c Call) *error {
	var err error
	d.callers.Go(func() { err = d.Do(ctx, &c, func() error { return d.serve(ctx, 1) }) })
	synctest.Wait()
	return &err
}

func TestCombinerBeginsItsRequests(t *testing.T) {
	const quick, hung = 4 * time.Millisecond, time.Minute
	small := func(n int, more ...Call) []Call { return append(slices.Repeat([]Call{{Rows: 1}}, n), more...) }
	for name, test := range map[string]struct {
		latency time.Duration
		calls   []Call
		want    string
	}{
		"two calls wait for nobody":          {quick, small(2), "1 at 0s, 1 at 0s"},
		"later ones share the next request":  {quick, small(30), "1 at 0s, 1 at 0s, 28 at 5ms"},
		"an unanswered call goes alone":      {quick, small(4, Call{Item: "unshareable"}), "1 at 0s, 1 at 0s, 3 at 5ms, 1 at 9ms"},
		"a full request does not wait":       {quick, small(2 + 2*fullRows), "1 at 0s, 1 at 0s, 128 at 0s"},
		"nor does one that is full of bytes": {quick, small(2, Call{Bytes: maxSharedBytes}, Call{Bytes: maxSharedBytes}), "1 at 0s, 1 at 0s, 2 at 0s"},
		"a huge call shares nothing":         {quick, small(4, Call{Bytes: MaxBytes}), "1 at 0s, 1 at 0s, 1 at 0s, 2 at 5ms"},
		"a stream does not wait for itself":  {quick, slices.Repeat([]Call{{Stream: "a"}}, 3), "1 at 0s, 1 at 0s, 1 at 0s"},
		"unless there are others":            {quick, slices.Repeat([]Call{{Stream: "a"}, {Stream: "b"}}, 2), "1 at 0s, 1 at 0s, 2 at 5ms"},
		"hung requests are overtaken":        {hung, small(5), "1 at 0s, 1 at 0s, 3 at 40ms"},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := newDatabase(test.latency)
			for _, c := range test.calls {
				d.start(t.Context(), c)
			}
			d.callers.Wait()
			if got := strings.Join(d.requests, ", "); got != test.want {
				t.Errorf("%s: the requests are %s; want %s", name, got, test.want)
			}
		})
	}
}

func TestACallerThatGivesUpAffectsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(time.Second)
		within := func(limit time.Duration) *error {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			t.Cleanup(cancel)
			return d.start(ctx, Call{})
		}
		errs := []*error{within(time.Hour), within(time.Hour), within(time.Hour), within(time.Millisecond), within(time.Second / 2)}
		time.Sleep(50 * time.Millisecond)
		errs = append(errs, within(time.Second/2), within(time.Second/2)) // their request ends with them
		d.callers.Wait()
		for i, err := range errs {
			if impatient := i >= 3; errors.Is(*err, context.DeadlineExceeded) != impatient || !impatient && *err != nil {
				t.Errorf("call %d = %v", i, *err)
			}
		}
		if got, want := strings.Join(d.requests, ", "), "1 at 0s, 1 at 0s, 2 at 40ms, 2 at 120ms"; got != want || len(d.traffic.underWay) > 0 {
			t.Errorf("the requests are %s, and %d go on; want %s, and none", got, len(d.traffic.underWay), want)
		}
	})
}

func TestARequestSlightlyAboveTheAverageIsNotOvertaken(t *testing.T) {
	var tr traffic
	now := time.Now()
	tr.add(&Call{Rows: 1}, now)
	tr.end(tr.take(now), now.Add(4*time.Millisecond))
	now = now.Add(time.Second)
	tr.add(&Call{Rows: 1}, now)
	tr.take(now)
	tr.add(&Call{Rows: 1}, now)
	if wait := tr.departure().Sub(now); wait <= 4500*time.Microsecond || wait >= Slow {
		t.Errorf("requests take 4ms, and one is overtaken after %v", wait)
	}
}

func TestAKindGoesAloneWhileItIsSlow(t *testing.T) {
	var c costs
	now, load, find := time.Now(), &Call{Kind: Kind{Work: "load"}}, &Call{Kind: Kind{Work: "find"}}
	for i, step := range []struct {
		calls                []*Call
		pause, took          time.Duration
		loadAlone, findAlone bool
	}{
		{[]*Call{load}, 0, time.Millisecond, false, false},
		{[]*Call{load, find}, 0, 5 * Slow, true, true},
		{[]*Call{load}, 0, time.Millisecond, false, true},
		{[]*Call{find}, 0, 5 * Slow, false, true},
		{[]*Call{find}, 0, time.Millisecond, false, true},
		{[]*Call{find}, AloneFor, time.Millisecond, false, false},
	} {
		now = now.Add(step.pause + step.took)
		c.observe(&request{calls: step.calls, rows: len(step.calls), began: now.Add(-step.took)}, now)
		if c.isSlow(load) != step.loadAlone || c.isSlow(find) != step.findAlone {
			t.Errorf("after step %d, these kinds go alone: %v", i, c.alone)
		}
	}
	for range 100 {
		now = now.Add(10 * Slow)
		c.observe(&request{calls: []*Call{load}, rows: 1, began: now.Add(-10 * Slow)}, now)
	}
	if c.isSlow(load) {
		t.Error("calls go alone although the database is merely distant")
	}
}
