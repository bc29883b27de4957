package work

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/basics/observe"
)

var errLostReply = fmt.Errorf("the simulation has lost the reply: %w", context.DeadlineExceeded)

// ErrLastAttempt ends the retries of a step or a task in a simulation, as if its policy had run out.
var ErrLastAttempt = fmt.Errorf("%w", errLostReply)

// Simulate calls the function of an attempt under the faults of a simulation, which may be nil.
// mayRunOut means that the application is expected to handle the work's final error.
func Simulate[R any](ctx context.Context, s *observe.Simulation, p *Policy, mayRunOut bool, f func(context.Context) (R, error)) (none R, _ error) {
	if s == nil {
		return f(ctx)
	}
	crashed := s.Crashed()
	if crashed {
		return none, ErrStopping
	}
	result, err := f(ctx)
	if err != nil || !mayRunOut || p.Endless() {
		return result, err
	}
	a := AttemptOf(ctx)
	lost := s.LosesReply(a.Key, a.Message.Name)
	const maxAttempts, maxDelay = 3, 10 * time.Second // the default policy would retry for a day
	switch {
	case !lost:
		return result, nil
	case a.Number < maxAttempts && p.Delay(a.Number, 0) <= maxDelay:
		return none, errLostReply
	}
	return none, ErrLastAttempt
}
