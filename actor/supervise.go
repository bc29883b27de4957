package actor

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/internal/basics/cell"
)

// policy is what a [RestartOption] changes.
type policy cell.RestartPolicy

// Restart restarts a failed actor with the same Ref, mailbox and stash, and a new behavior and Ctx.
// Only the failing message becomes a dead letter. By default the actor restarts at most limit times
// [Within] a minute, with a [Backoff] of 10 ms to 10 s, and then stops. A negative limit means no
// limit. A failing Start counts as a failure.
func Restart(limit int, opts ...RestartOption) Option {
	return optionFunc(func(o *options) {
		p := policy{Limit: limit, Within: time.Minute, Min: 10 * time.Millisecond, Max: 10 * time.Second}
		for _, opt := range opts {
			opt(&p)
		}
		o.Restart = cell.RestartPolicy(p)
		o.require(p.Within > 0, "Within(%v): more than 0", p.Within)
		o.require(p.Min >= 0 && p.Max >= p.Min, "Backoff(%v, %v): not negative, not descending", p.Min, p.Max)
	})
}

// RestartOption varies [Restart].
type RestartOption func(*policy)

// Within sets the window in which restarts are counted; for the whole life of the actor, give it math.MaxInt64.
func Within(d time.Duration) RestartOption { return func(p *policy) { p.Within = d } }

// Backoff sets the delays: minimum before the first restart in the window, then twice as long each time, up to maximum; each up to a fifth
// longer, so that actors that failed together do not return together. Messages wait in the mailbox meanwhile. Backoff(0, 0)
// restarts at once.
func Backoff(minimum, maximum time.Duration) RestartOption {
	return func(p *policy) { p.Min, p.Max = minimum, maximum }
}

// supervision is the part of a cell's extras that deals with failures and the end of incarnations. The runner owns it.
type supervision struct {
	cleanups []func()     // of the current incarnation, in the order of their registration
	log      *slog.Logger // nil until it is needed

	failure  error            // has been recorded, and not yet judged
	failedIn *context.Context // an observer's values for the last message that had an error, or nil
	cause    error            // the last failure that was judged

	history  []time.Time   // of the restarts that still count towards the limit, oldest first
	restarts bool          // the incarnation that is ending will be followed by another
	delay    time.Duration // before that one
}

func (s *supervision) logger(c *cell.Core) *slog.Logger {
	if s.log == nil {
		s.log = systemOf(c).log.With("actor", pathOf(c))
	}
	return s.log
}

// judge decides whether the recorded failure leads to a restart, logs it, and returns it. messageType
// names the message that was being handled, and is empty if there was none.
func (s *supervision) judge(c *cell.Core, messageType string) error {
	err, failedIn, handling := withoutOutcome(s.failure), s.failedIn, messageType != ""
	s.failure, s.failedIn, s.cause = nil, nil, err
	if inSpawn := !handling && c.Phase() == cell.Starting && c.Monitor == nil && len(s.history) == 0; inSpawn {
		return err // Spawn returns it, so it is neither logged nor retried.
	}
	system := systemOf(c)
	if !c.IsStopping() {
		now := time.Now()
		s.delay, s.history, s.restarts = c.Kind.Restart.Decide(s.history, now, system.jitter())
		if s.restarts {
			s.history = append(s.history, now)
		}
	}
	ctx := context.Background()
	if handling && failedIn != nil {
		ctx = *failedIn
	}
	system.failures.report(failure{
		ctx: ctx, log: s.logger(c).With("message", cmp.Or(messageType, "none"), "restart", s.restarts),
		path: pathOf(c), name: c.Name, err: err,
		isEntity: cell.Family{Core: c}.Address() != "", handling: handling, restarts: s.restarts,
	})
	return err
}

// popCleanup removes and returns the cleanup function that was registered last. It is removed before it
// runs, so that it does not run again after a runtime.Goexit.
func (s *supervision) popCleanup() func() {
	last := len(s.cleanups) - 1
	f := s.cleanups[last]
	s.cleanups = s.cleanups[:last]
	return f
}

// logCleanupFailure reports a panic of a cleanup function, which does not keep the others from running.
func (s *supervision) logCleanupFailure(c *cell.Core) {
	if err := s.failure; err != nil {
		s.failure = nil
		s.logger(c).Error("actor cleanup failed", attributes(err)...)
	}
}
