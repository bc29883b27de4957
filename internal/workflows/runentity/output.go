package runentity

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/internal/entities/stream"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/workflows/restart"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/store"
)

// This file has the methods that a step calls while it is still running: it opens a stream, or
// stores a sweep's checkpoint. Both check the claim and the turn, so a replaced execution changes
// nothing. An operator's requests for a sweep's items are stored here too.

// streamLabel returns entity.Chunk.Step.
func streamLabel(step string, turn int) string {
	if turn == 0 {
		return step
	}
	return fmt.Sprint(step, "@", turn)
}

// onOpenStream implements stream.Output.Open. The argument is the streamed event to store.
func onOpenStream(c command, stored runlog.StoredEvent) (token int64, _ error) {
	h := c.h
	e, valid := runlog.Decode(stored).(*runlog.Streamed)
	if !valid {
		return 0, store.ErrBadArgument
	}
	engine.TxOf(c.ctx).Repeatable()
	step, last := h.Steps[e.Step], h.Streams[e.Stream][e.Step]
	switch {
	case h.Executions.Holder().Token != e.Claim || h.Start.Turn != e.Turn || step.Done() || e.Attempt <= step.Failures():
		return 0, stream.ErrReplaced
	case last != nil && last.Claim == e.Claim && last.Attempt == e.Attempt:
		return last.Writer, nil
	}
	control := stream.Control{Token: c.ctx.Seq(), Step: streamLabel(e.Step, e.Turn)}
	if last != nil && !h.Sweeps.Resumes(e.Step) {
		control.Resets = []string{control.Step}
	}
	e.Writer = control.Token
	c.emit(e)
	controlStream(c, e.Stream, control)
	return control.Token, nil
}

// reopenStreams follows a restart. It resets the steps that are no longer stored, which may never run again.
func reopenStreams(c command) {
	for _, name := range c.h.Streams.Of("") {
		var dropped []string
		for _, step := range sorting.Keys(c.h.Streams[name]) {
			if step != "" && c.h.Steps[step] == nil && !c.h.Sweeps.Resumes(step) {
				dropped = append(dropped, streamLabel(step, c.h.Start.Turn))
			}
		}
		if len(dropped) == 0 {
			controlStream(c, name, stream.Control{})
		}
		for some := range slices.Chunk(dropped, stream.MaxResets) {
			controlStream(c, name, stream.Control{Resets: some})
		}
	}
}

func controlStreams(c command, change stream.Control) {
	for _, name := range c.h.Streams.Of("") {
		controlStream(c, name, change)
	}
}

func controlStream(c command, name string, change stream.Control) {
	call := work.EncodedCall{Type: stream.TypePrefix + name, Method: stream.ControlMethod, Arg: change.Encode()}
	entityhook.Send(c.ctx, call, stream.ID(c.host.Streams.Type, c.ctx.ID()))
}

// streamSettled reports whether a run has opened a stream, or has ended.
func streamSettled(h *runlog.History, name string) (bool, error) {
	return h.Streams[name] != nil || h.Status.Finished(), nil
}

func newStreamOwner(host *Host) *stream.Owner {
	await := func(ctx context.Context, id, name string, found func()) error {
		return host.OnceStarted(ctx, id, func() error {
			for u, err := range Watchable(host.Type.settled).Watch(ctx, host.Entities, id, name, 0) {
				if err != nil || u.Deleted {
					return cmp.Or[error](err, runlog.ErrNotFound)
				}
				found()
				if u.Value {
					return nil
				}
			}
			return ctx.Err()
		})
	}
	return &stream.Owner{Node: host.Node, Type: host.Type.TypeName, Codec: host.Type.Codec, Await: await}
}

// NewStepOutput returns the writer for the streams of one attempt of a step.
func NewStepOutput(host *Host, run work.Run, h *runlog.History, step string, attempt int) *stream.Output {
	turn := h.Start.Turn
	open := func(ctx context.Context, name string) (int64, error) {
		return host.Type.openStream(ctx, host.Entities, run.ID, runlog.Encode(&runlog.Streamed{Stream: name, Step: step, Turn: turn, Attempt: attempt, Claim: run.Token}))
	}
	return &stream.Output{Owner: host.Streams, ID: run.ID, Step: streamLabel(step, turn), Earlier: h.Streams.Of(step), Open: open, Stuck: host.Monitor.Stuck}
}

// A SweepReport comes from a page that is running. It may be stored as a durable message.
type SweepReport struct {
	Claim  work.Claim         `cbor:"1,keyasint"`
	Turn   int                `cbor:"2,keyasint,omitempty"`
	Page   runlog.StoredEvent `cbor:"3,keyasint"` // its began event
	Sweep  string             `cbor:"4,keyasint"`
	Change []byte             `cbor:"5,keyasint,omitempty"` // nil if it only asks for requests
}

// A SweepReply answers a [SweepReport].
type SweepReply struct {
	Held     bool                      // the page may go on
	Requests map[int]runlog.ItemAction // the first runlog.MaxRequests
	Others   int                       // the bytes of the run's other sweeps
}

// onCheckpoint stores a checkpoint. It can be repeated.
func onCheckpoint(c command, r SweepReport) (SweepReply, error) {
	h := c.h
	engine.TxOf(c.ctx).Repeatable()
	if h.Executions.Holder() != r.Claim || h.Start.Turn != r.Turn || h.Steps[r.Page.Step].Done() {
		return SweepReply{}, nil
	}
	stored := func() *runlog.SweepState { return cmp.Or(h.Sweeps[r.Sweep], new(runlog.SweepState)) }
	if r.Change != nil {
		e := &runlog.Swept{Sweep: r.Sweep, Change: r.Change}
		change, err := e.Decode()
		if err != nil || change.Mark.Serial > stored().Serial+1 { // the database was restored
			return SweepReply{}, err
		}
		if begin := runlog.Decode(r.Page); h.Accepts(begin) {
			c.emit(begin)
		}
		if change.Mark.Serial > stored().Serial {
			c.emit(e)
		}
	}
	n := SweepReply{Held: true, Requests: map[int]runlog.ItemAction{}, Others: h.Sweeps.BytesWithout(r.Sweep)}
	numbers := sorting.Keys(stored().Requests)
	for _, number := range numbers[:min(len(numbers), runlog.MaxRequests)] {
		n.Requests[number] = stored().Requests[number]
	}
	return n, nil
}

// onChangeItems stores an operator's request, which a page carries out.
func onChangeItems(c command, r runlog.ItemRequest) (int, error) {
	selected, err := r.Selection(c.h)
	if len(selected) == 0 {
		return 0, err
	}
	s := c.h.Sweeps[r.Sweep]
	ended := s.Complete() && len(s.Requests) == 0 || c.h.Status.Finished() || c.h.SweepWasStopped(r.Sweep)
	if ended {
		err = restart.CheckReopening(c.h, r.Sweep)
	}
	if err != nil {
		return 0, err
	}
	c.emit(runlog.SweepChange{Requests: selected}.Event(r.Sweep))
	if ended {
		_, err = onRestart(c, restart.Request{From: r.Sweep + restart.FailuresSuffix})
	} else if c.h.Status == runlog.StatusStalled {
		_, err = onRetry(c, entity.None{})
	}
	return len(selected), err
}
