package actor

import (
	"math"
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
)

// policy says what happens after a failure. The zero value stops the actor. It is a value: actors may share one.
type policy struct {
	limit    int // restarts within the window; negative: without limit
	within   time.Duration
	min, max time.Duration
}

// Restart restarts a failed actor with the same Ref, mailbox and stash, and a new behavior and Ctx.
// Only the failing message becomes a dead letter. By default the actor restarts at most limit times
// [Within] a minute, with a [Backoff] of 10 ms to 10 s, and then stops. A negative limit means no
// limit. A failing Start counts as a failure.
func Restart(limit int, opts ...RestartOption) Option {
	return optionFunc(func(o *options) {
		p := policy{limit: limit, within: time.Minute, min: 10 * time.Millisecond, max: 10 * time.Second}
		for _, opt := range opts {
			opt(&p)
		}
		o.restart = p
		o.require(p.within > 0, "Within(%v): more than 0", p.within)
		o.require(p.min >= 0 && p.max >= p.min, "Backoff(%v, %v): not negative, not descending", p.min, p.max)
	})
}

// RestartOption varies [Restart].
type RestartOption func(*policy)

// Within sets the window in which restarts are counted; for the whole life of the actor, give it math.MaxInt64.
func Within(d time.Duration) RestartOption { return func(p *policy) { p.within = d } }

// Backoff sets the delays: minimum before the first restart in the window, then twice as long each time, up to maximum; each up to a fifth
// longer, so that actors that failed together do not return together. Messages wait in the mailbox meanwhile. Backoff(0, 0)
// restarts at once.
func Backoff(minimum, maximum time.Duration) RestartOption {
	return func(p *policy) { p.min, p.max = minimum, maximum }
}

// remembered bounds the history of an actor that restarts without limit; by then its delay has long been at its maximum.
const remembered = 64

// decide is asked after a failure at now. past holds the earlier restarts, oldest first; kept is what of it still
// counts. With ok the actor is to be restarted after delay. jitter is from [0, 1).
func (p policy) decide(past []time.Time, now time.Time, jitter float64) (delay time.Duration, kept []time.Time, ok bool) {
	for len(past) > 0 && (now.Sub(past[0]) > p.within || p.limit < 0 && len(past) >= remembered) {
		past = past[1:]
	}
	if p.limit >= 0 && len(past) >= p.limit {
		return 0, past, false
	}
	delay = timing.Backoff(len(past), p.min, p.max)
	extra := float64(delay) / 5 * jitter
	return time.Duration(math.Min(float64(delay)+extra, math.MaxInt64/2)), past, true
}
