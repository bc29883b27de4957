package control

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/overload"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
)

// The pauses before a refused start is repeated. Each is varied by a half.
const (
	firstPause = 100 * time.Millisecond
	maxPause   = 1600 * time.Millisecond
)

// sendStart is [Send] for a call that may start a run. The run's owner may refuse it, unless a method, a step or a task
// makes it. For a patient caller, it repeats a refused call until the deadline is near.
func sendStart[A, R any](ctx context.Context, host *runentity.Host, method runentity.Op[A, R], id string, arg A) (R, error) {
	if entityhook.InMethod(ctx) || work.AttemptOf(ctx).Number > 0 {
		return Send(ctx, host, method, id, arg)
	}
	ctx = context.WithValue(ctx, admission.StartKey{}, true)
	deadline, limited := ctx.Deadline()
	patient := time.Until(deadline) > overload.Patience
	for pause := firstPause; ; pause = timing.Double(pause, maxPause) {
		r, err := Send(ctx, host, method, id, arg)
		refused := errors.Is(err, entity.ErrOverloaded) && entity.OutcomeOf(err) == entity.NotHandled
		hasTime := !limited || patient && time.Until(deadline) > 3*maxPause
		if !refused || !hasTime {
			return r, err
		}
		if elapsed := wake.Sleep(ctx, pause/2+rand.N(pause)); !elapsed {
			return r, errors.Join(err, ctx.Err())
		}
	}
}
