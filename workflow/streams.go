package workflow

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/stream"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/store"
)

// streamUses has the streamed events that a run still needs, by stream and by step. The step "" has the
// latest of each stream, which outlasts its turn.
type streamUses map[string]map[string]*streamed

func (u *streamUses) add(e *streamed, turn int) {
	if *u == nil {
		*u = streamUses{}
	}
	if (*u)[e.Stream] == nil {
		(*u)[e.Stream] = map[string]*streamed{}
	}
	(*u)[e.Stream][""] = e
	if e.Turn == turn {
		(*u)[e.Stream][e.Step] = e
	}
}

func (u *streamUses) endTurn() {
	for name, steps := range *u {
		(*u)[name] = map[string]*streamed{"": steps[""]}
	}
}

func (u *streamUses) events() (all []*streamed) {
	for _, steps := range *u {
		all = slices.AppendSeq(all, maps.Values(steps))
	}
	return all
}

// of returns the streams that a step has written, or with "" all.
func (u *streamUses) of(step string) (names []string) {
	for name, steps := range *u {
		if steps[step] != nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// streamLabel returns entity.Chunk.Step.
func streamLabel(step string, turn int) string {
	if turn == 0 {
		return step
	}
	return fmt.Sprint(step, "@", turn)
}

// streams is a command about a run's streams.
type streams command

// open implements stream.Output.Open. The argument is the streamed event to store.
func (s streams) open(stored storedEvent) (token int64, _ error) {
	h := s.h
	e, valid := decodeEvent(stored).(*streamed)
	if !valid {
		return 0, store.ErrBadArgument
	}
	engine.TxOf(s.c).Repeatable()
	step, last := h.steps[e.Step], h.streams[e.Stream][e.Step]
	switch {
	case h.executions.holder().Token != e.Claim || h.start.Turn != e.Turn || step.done() || e.Attempt <= step.failures():
		return 0, stream.ErrReplaced
	case last != nil && last.Claim == e.Claim && last.Attempt == e.Attempt:
		return last.Writer, nil
	}
	control := stream.Control{Token: s.c.Seq(), Step: streamLabel(e.Step, e.Turn)}
	if last != nil && !h.sweeps.resumes(e.Step) {
		control.Resets = []string{control.Step}
	}
	e.Writer = control.Token
	command(s).emit(e)
	s.send(e.Stream, control)
	return control.Token, nil
}

// reopen follows a restart. It resets the steps that are no longer stored, which may never run again.
func (s streams) reopen() {
	for _, name := range s.h.streams.of("") {
		var dropped []string
		for _, step := range slices.Sorted(maps.Keys(s.h.streams[name])) {
			if step != "" && s.h.steps[step] == nil && !s.h.sweeps.resumes(step) {
				dropped = append(dropped, streamLabel(step, s.h.start.Turn))
			}
		}
		if len(dropped) == 0 {
			s.send(name, stream.Control{})
		}
		for some := range slices.Chunk(dropped, stream.MaxResets) {
			s.send(name, stream.Control{Resets: some})
		}
	}
}

func (s streams) sendAll(c stream.Control) {
	for _, name := range s.h.streams.of("") {
		s.send(name, c)
	}
}

func (s streams) send(name string, c stream.Control) {
	call := entity.Encoded{Type: stream.TypePrefix + name, Method: stream.ControlMethod, Arg: c.Encode()}
	entity.SendEncoded[history](s.c, call, stream.ID(s.m.streams.Type, s.c.ID()), nil)
}

// streamSettled reports whether a run has opened a stream, or has ended.
func streamSettled(h *history, name string) (bool, error) {
	if h.status == "" {
		return false, ErrNotFound
	}
	return h.streams[name] != nil || h.status.Finished(), nil
}

func newStreamOwner(m *manager) *stream.Owner {
	await := func(ctx context.Context, id, name string, found func()) error {
		return m.onceStarted(ctx, id, func() error {
			for u, err := range m.kind.settled.Watch(ctx, m.client, id, name, 0) {
				if err != nil || u.Deleted {
					return cmp.Or[error](err, ErrNotFound)
				}
				found()
				if u.Value {
					return nil
				}
			}
			return ctx.Err()
		})
	}
	return &stream.Owner{Node: m.node, Type: TypePrefix + m.kind.name, Codec: m.kind.codec, Await: await}
}

func newStepOutput(m *manager, run work.Run, h *history, step string, attempt int) *stream.Output {
	turn := h.start.Turn
	open := func(ctx context.Context, name string) (int64, error) {
		return m.kind.openStream(ctx, m.client, run.ID, encodeEvent(&streamed{Stream: name, Step: step, Turn: turn, Attempt: attempt, Claim: run.Token}))
	}
	return &stream.Output{Owner: m.streams, ID: run.ID, Step: streamLabel(step, turn), Earlier: h.streams.of(step), Open: open, Stuck: m.monitor.Stuck}
}
