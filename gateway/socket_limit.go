package gateway

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"
)

// SocketsPerCaller limits the sockets that one caller has open on a route of this API, over all IDs. One more gets a
// problem with 429, and the close code 4429. Sockets without a caller are not counted; see [Authenticated].
func SocketsPerCaller(n int) Option {
	return func(r *route) {
		if r.socket == nil || n <= 0 {
			r.refuse("SocketsPerCaller needs a Socket route and a positive number")
		}
		r.socket.callers = callerLimit{limit: n, open: map[string]int{}}
	}
}

// CallRate lets each socket of a route make n calls at once, and n in each period on average. A further call is
// answered with 429 and has no effect. The socket stays open.
func CallRate(n int, period time.Duration) Option {
	return func(r *route) {
		if r.socket == nil || n <= 0 || period <= 0 {
			r.refuse("CallRate needs a Socket route, a positive number and a positive period")
		}
		r.socket.rate = rate{period / time.Duration(n), period}
	}
}

func tooMany(detail string) *problem {
	return &problem{Status: http.StatusTooManyRequests, Code: "too-many", Detail: detail}
}

// A callerLimit counts the sockets of each caller. The zero value has no limit.
type callerLimit struct {
	limit int

	mu   sync.Mutex
	open map[string]int
}

func (l *callerLimit) acquire(caller context.Context) error {
	name := nameOf(caller)
	if l.limit == 0 || name == "" {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open[name] >= l.limit {
		return tooMany(fmt.Sprintf("a caller may have %d of these sockets; close one", l.limit))
	}
	l.open[name]++
	return nil
}

func (l *callerLimit) release(caller context.Context) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if name := nameOf(caller); l.open[name] > 1 {
		l.open[name]--
	} else {
		delete(l.open, name)
	}
}

// A rate gives a bucket one token in each interval, and fills it in one period. The zero value has no limit.
type rate struct{ interval, period time.Duration }

// A bucket is a token bucket. The zero value is full.
type bucket struct{ fullAt time.Time }

func (b *bucket) take(now time.Time, r rate) bool {
	debt := max(b.fullAt.Sub(now), 0) + r.interval
	if debt > r.period {
		return false
	}
	b.fullAt = now.Add(debt)
	return true
}
