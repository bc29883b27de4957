package builds

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/wake"
)

const (
	// maxHold ends the wait of a type or a projection for a start function, which may in turn wait for that.
	maxHold  = 20 * time.Second
	holdPoll = 250 * time.Millisecond
)

// AwaitProjection holds back a projection that seems to be a renamed one until [Recorder.Complete] has judged the build.
// It would otherwise repeat events before its node is refused. It also waits for the [Gate] of the projection's source,
// whose events it would read with a changed declaration. While it waits for the judgement, it passes the reason to
// report. It reports whether the projection may run.
func (r *Recorder) AwaitProjection(ctx context.Context, name, source string, report func(reason error)) (mayRun bool) {
	for began := time.Now(); r.currentPhase() == starting && time.Since(began) < maxHold; {
		was := r.replacedBy(name)
		if was == "" {
			break
		}
		report(fmt.Errorf("it may be a new name for the projection %q, so it waits up to %v for the start function", was, maxHold))
		if !wake.Sleep(ctx, holdPoll) {
			return false
		}
	}
	return r.GateOf(source).Await(ctx) == nil && r.currentPhase() != refused
}

// replacedBy returns the projection whose place one has taken among those that are joined so far, or "".
func (r *Recorder) replacedBy(name string) (was string) {
	b, err := r.Build(observe.Of(r.node).Roles)
	if err != nil {
		return ""
	}
	current := r.current.newerThan(context.Background(), joinsShareFor).history
	if current == nil || len(current.Renames(b)) == 0 {
		return ""
	}
	h := r.records.newerThan(context.Background(), joinsShareFor).history
	if h == nil {
		return ""
	}
	for _, refusal := range h.Renames(b) {
		if refusal.ID == RenamedProjection(refusal.Projection, name).ID && !refusal.IsAccepted {
			return refusal.Projection
		}
	}
	return ""
}
