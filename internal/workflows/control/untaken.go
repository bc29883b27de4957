package control

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// This file checks the signals that a run has not taken, which no replay reads.

// CheckUntaken returns why a run would stall at such a signal. It passes a signal that this program has not
// declared, because the function may declare it when it waits.
func (c Client) CheckUntaken(ctx context.Context, h *runlog.History) error {
	for _, e := range h.Signals.All() {
		var data []byte
		err := codecwait.Retry(ctx, nil, func() (err error) {
			data, err = c.Declared().OpenSignal(e.Codec, e.Value)
			return err
		})
		if err != nil {
			return fmt.Errorf("decrypt the untaken signal %q: %w", e.Name, err)
		}
		err = checkSignal(e, data, h.Start.IgnoredFields, c.Declared().RemovedFields())
		if err != nil {
			return err
		}
	}
	return nil
}

// checkSignal returns nil if each type for which the run may wait fits the data. Only the function knows which one it
// takes, so those are all that have the signal's name, except the ones that its sender has declared beside its own.
func checkSignal(e *runlog.Signalled, data []byte, ignored, removed []string) error {
	declared := declaredSignals(e.Name)
	candidates := slices.DeleteFunc(slices.Clone(declared), func(s signalType) bool { return strings.Contains(e.Keys, s.id) })
	if len(candidates) == 0 {
		candidates = declared
	}
	for _, s := range candidates {
		err := s.check(e.Name, data, structure.Writer{Declared: structure.Keys(e.Keys)}, ignored, removed)
		if err != nil && len(candidates) > 1 {
			err = fmt.Errorf("%w; the program has several signals of that name, and this applies if the run waits for a %v", err, s.value.Type)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s signalType) check(name string, data []byte, w structure.Writer, ignored, removed []string) error {
	hasUnknown, err := s.codec.Decode(data, nil)
	if err != nil {
		return fmt.Errorf("decode the untaken signal %q: %w", name, err)
	}
	renamed, _ := s.codec.Fields().Renamed(data, w, ignored) // only an application's codec can fail
	if renamed = s.codec.Fields().WithoutRemoved(renamed, data, name, removed); len(renamed) > 0 {
		return fmt.Errorf("the untaken signal %q has data in the fields %.200q, which the code seems to have renamed", name, renamed)
	}
	dropped := s.codec.Fields().WithoutRemoved(s.codec.Dropped(data), data, name, removed)
	dropped = slices.DeleteFunc(dropped, func(field string) bool { return slices.Contains(ignored, field) })
	if hasUnknown && len(dropped) > 0 {
		return fmt.Errorf("the untaken signal %q has data in the fields %.200q, which this build lacks: %s", name, dropped, runlog.SignalFieldAdvice)
	}
	return nil
}
