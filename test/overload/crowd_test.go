package overload

import (
	"context"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/client"
)

// patient is the default time limit of package client, which retries meanwhile.
const patient = time.Minute

type request func(context.Context) error

// post makes its requests through one client. If ids is 1, they all go to the wallet u0.
func (s *service) post(ids int, method string, arg any) request {
	to := s.client()
	return func(ctx context.Context) error {
		return errOf(client.Post[any](ctx, to, "/wallets/"+anyOf(ids)+"/"+method, arg))
	}
}

// postApart gives each call a client of its own, as separate users have. They share no retry budget.
func (s *service) postApart(ids int, method string, arg any) request {
	return func(ctx context.Context) error { return s.post(ids, method, arg)(ctx) }
}

func (s *service) client() *client.Client {
	return client.New("http://wallets.test", client.HTTPClient(&http.Client{Transport: s}))
}

// A crowd starts calls at its rate, whether or not the earlier ones have ended.
type crowd struct {
	of   *service
	rate atomic.Int64 // a second

	mu        sync.Mutex
	started   map[int]int             // by second
	took      map[int][]time.Duration // the successes, by the second of their start
	succeeded map[int]int             // by the second of their end
}

func (s *service) crowd(rate int64, limit time.Duration, r request) *crowd {
	k := &crowd{of: s, started: map[int]int{}, took: map[int][]time.Duration{}, succeeded: map[int]int{}}
	k.rate.Store(rate)
	go func() {
		for owed := 0.0; s.t.Context().Err() == nil; {
			pause := 5*ms + rand.N(10*ms)
			time.Sleep(pause)
			for owed += float64(k.rate.Load()) * pause.Seconds(); owed >= 1; owed-- {
				go k.call(limit, r)
			}
		}
	}()
	return k
}

func (k *crowd) second() int { return int(time.Since(k.of.began) / sec) }

func (k *crowd) call(limit time.Duration, r request) {
	ctx, cancel := context.WithTimeout(k.of.t.Context(), limit)
	defer cancel()
	began, second := time.Now(), k.second()
	k.mu.Lock()
	k.started[second]++
	k.mu.Unlock()
	err := r(ctx)
	k.mu.Lock()
	defer k.mu.Unlock()
	if err == nil {
		k.took[second] = append(k.took[second], time.Since(began))
		k.succeeded[k.second()]++
	}
}

// wantRate checks how many calls a second succeed between two seconds.
func (k *crowd) wantRate(from, to, least int) {
	k.of.t.Helper()
	k.of.at(to)
	k.mu.Lock()
	defer k.mu.Unlock()
	n := 0
	for s := from; s < to; s++ {
		n += k.succeeded[s]
	}
	k.of.t.Logf("from second %d to %d, %d calls a second succeed; want %d", from, to, n/(to-from), least)
	if n/(to-from) < least {
		k.of.t.Fail()
	}
}

// wantServed checks what percentage of the calls that start between two seconds succeed within d.
func (k *crowd) wantServed(from, to, least int, d time.Duration) {
	k.of.t.Helper()
	k.of.at(to + 1 + int(d/sec))
	k.mu.Lock()
	defer k.mu.Unlock()
	started, quick := 0, 0
	for s := from; s < to; s++ {
		started += k.started[s]
		for _, took := range k.took[s] {
			if took <= d {
				quick++
			}
		}
	}
	k.of.t.Logf("of the calls from second %d to %d, %d %% succeed within %v; want %d %%", from, to, 100*quick/started, d, least)
	if 100*quick/started < least {
		k.of.t.Fail()
	}
}
