package function

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/internal/workflows/scheduler"
)

// This file checks that the code still reaches the steps which a restart has dropped with an unknown
// outcome. For each such restart, it replays the function with the input and the results from before it.
// Unchanged code therefore passes, even if the new results of the repeated steps lead it elsewhere.
//
// A restart from the beginning may give the run another version, whose code is free to add steps. The
// replay then passes those as if they had succeeded with zero values.

// maxInvented is how many added steps such a replay passes. It ends a loop that waits for another result.
const maxInvented = 100

var errHangs = errors.New("the function or its codec hangs with the earlier results")

// PassedOver returns the steps of [runlog.History.Unsettled] that the code does not reach. It executes no step.
func PassedOver(ctx context.Context, def *Code, node work.Node, id string, h *runlog.History) ([]string, error) {
	f := &Function{Def: def, Node: node, ID: id, History: h}
	return f.passedOver(ctx, func(*scheduler.Branch, int) error { return nil })
}

func (f *Function) passedOver(ctx context.Context, slow scheduler.Watchdog) (names []string, _ error) {
	if f.History.Failure != nil { // a function that has failed begins no further step
		return nil, nil
	}
	for _, key := range sorting.Keys(f.History.Former) {
		missing, err := f.passedOverIn(ctx, slow, key)
		if err != nil {
			return nil, err
		}
		names = append(names, missing...)
	}
	sorting.Ascending(names)
	return names, nil
}

// passedOverIn returns the marked steps of a set that the code does not reach with the set's results.
func (f *Function) passedOverIn(ctx context.Context, slow scheduler.Watchdog, key int) ([]string, error) {
	missing := f.History.UnsettledIn(f.History.Former[key])
	if len(missing) == 0 {
		return nil, nil
	}
	h := f.copyOfHistory()
	set := h.Former[key]
	maps.DeleteFunc(h.Steps, func(name string, _ *runlog.Step) bool { return set[name] != nil })
	h.Start.Payload = set.Input(h.Start.Payload)
	inventions := 0
	if set[missing[0]].Version != h.Start.Version {
		inventions = maxInvented
	}
	former := func(b *scheduler.Branch) *runlog.Step {
		o := b.Waiting
		s := set[o.Name].AsStep(o.Kind)
		if i, isMissing := slices.BinarySearch(missing, o.Name); isMissing && s != nil {
			missing = slices.Delete(missing, i, i+1)
		}
		switch {
		case len(missing) == 0:
			return nil
		case s != nil:
			return s
		case o.Name != "" && inventions > 0:
			inventions--
			return &runlog.Step{StepInfo: b.Info(), End: &runlog.Ended{Began: runlog.Now()}, Invented: true}
		}
		return passNow(b)
	}
	limited := func(b *scheduler.Branch, seconds int) error {
		if seconds >= searchSeconds && b.CodecError() == "" {
			return errHangs
		}
		return slow(b, seconds)
	}
	err := f.try(ctx, h, limited, former, func(*Function) {})
	if errors.Is(err, errHangs) { // it does not reach them, and an operator can accept that
		return missing, nil
	}
	return missing, err
}

// checkUnsettled records a divergence if the code passes over such a step. It looks once for each replay.
func (f *Function) checkUnsettled(ctx context.Context, slow scheduler.Watchdog) error {
	if f.check.advanced {
		return nil
	}
	names, err := f.passedOver(ctx, slow)
	if err == nil && len(names) > 0 {
		f.check.changed = append(f.check.changed, names...)
		f.check.find(describeUnsettled(names), unsettledAdvice)
	}
	return err
}

const unsettledAdvice = "give those steps their names and places again, so that they keep their idempotency keys"

func describeUnsettled(names []string) string {
	return fmt.Sprintf("the function no longer reaches the steps %.80q, which may have had their effects before the restart", names[:min(len(names), maxNamed)])
}
