package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// This file checks the signals that a run has not taken, which no replay reads.

// CheckUntaken returns why a run would stall at such a signal, or would ignore one of its fields. It
// passes a signal that this program has not declared, because the function may declare it when it waits.
func (c Client) CheckUntaken(ctx context.Context, h *runlog.History) (problem error) {
	for _, e := range h.Signals.All() {
		var data []byte
		err := codecwait.Retry(ctx, nil, func() (err error) {
			data, err = c.Declared().OpenSignal(e.Codec, e.Value)
			return err
		})
		if err != nil {
			return fmt.Errorf("decrypt the untaken signal %q: %w", e.Name, err)
		}
		err = checkSignal(e, data, h.Start.IgnoredFields)
		if err != nil && !errors.Is(err, runlog.ErrIgnoresField) {
			return err
		}
		problem = cmp.Or(problem, err)
	}
	return problem
}

// checkSignal returns nil if one of the types that are declared under a name fits the data. The
// others may belong to other workflows.
func checkSignal(e *runlog.Signalled, data []byte, ignored []string) (problem error) {
	for _, s := range declaredSignals(e.Name) {
		err := s.check(e.Name, data, structure.Writer{Declared: structure.Keys(e.Keys)}, ignored)
		if err == nil {
			return nil
		}
		problem = cmp.Or(problem, err)
	}
	return problem
}

func (s signalType) check(name string, data []byte, w structure.Writer, ignored []string) error {
	hasUnknown, err := s.codec.Decode(data, nil)
	if err != nil {
		return fmt.Errorf("decode the untaken signal %q: %w", name, err)
	}
	renamed, _ := s.codec.Fields().Renamed(data, w, ignored) // only an application's codec can fail
	if len(renamed) > 0 {
		return fmt.Errorf("the untaken signal %q has data in the fields %.200q, which the code seems to have renamed", name, renamed)
	}
	if dropped := s.codec.Dropped(data); hasUnknown && len(dropped) > 0 {
		return fmt.Errorf("%w: the untaken signal %q has the unknown fields %.200q", runlog.ErrIgnoresField, name, dropped)
	}
	return nil
}
