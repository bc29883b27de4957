package entity

import (
	"context"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/stream"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// A taskWriter is the attempt that has last opened one of a task's streams. It is stored.
type taskWriter struct {
	Claim work.Claim `cbor:"1,keyasint"`
	Token int64      `cbor:"2,keyasint"`
}

type openRequest struct {
	Claim  work.Claim
	Stream string
}

// taskStreams is a call of a task's entity about its streams.
type taskStreams taskCall

// open implements stream.Output.Open.
func (t taskStreams) open(r openRequest) (token int64, _ error) {
	last, repeated := t.Streams[r.Stream]
	switch {
	case t.Claim != r.Claim:
		return 0, stream.ErrReplaced
	case last.Claim == r.Claim:
		return last.Token, nil
	case t.Streams == nil:
		t.Streams = map[string]taskWriter{}
	}
	control := stream.Control{Token: last.Token + 1, Step: t.kind.name}
	if repeated {
		control.Resets = []string{control.Step}
	}
	t.Streams[r.Stream] = taskWriter{r.Claim, control.Token}
	t.send(r.Stream, control)
	return control.Token, nil
}

func (t taskStreams) names() []string { return sorting.Keys(t.Streams) }

func (t taskStreams) end() {
	for _, name := range t.names() {
		t.send(name, stream.Control{End: true, Expire: true})
	}
}

func (t taskStreams) send(name string, c stream.Control) {
	call := work.EncodedCall{Type: stream.TypePrefix + name, Method: stream.ControlMethod, Arg: c.Encode()}
	sendEncoded(t.Ctx, call, stream.ID(t.kind.typ.name, t.ID()))
}

// streamSettled reports whether a task has opened a stream, or has ended.
func streamSettled(s *taskState, name string) (bool, error) {
	_, opened := s.Streams[name]
	return opened || s.Request.ID == "", nil
}

func newStreamOwner(e *executor, n work.Node) *stream.Owner {
	await := func(ctx context.Context, id, name string, found func()) error {
		found() // an unknown task looks the same as one that has ended
		if err := awaitDelivery(ctx, n, e.kind.typ.name, id); err != nil {
			return err
		}
		<-e.ready
		for u, err := range e.kind.settled.Watch(ctx, e.tasks, id, name, 0) {
			if err != nil || u.Value || u.Deleted {
				return err
			}
		}
		return ctx.Err()
	}
	return &stream.Owner{Node: n, Type: e.kind.typ.name, Codec: e.kind.codec, Await: await}
}

func newTaskOutput(e *executor, run work.Run, a attempt) *stream.Output {
	open := func(ctx context.Context, name string) (int64, error) {
		if local := e.locals.find(run.ID); local != nil { // the task needs its entity now
			go local.handOverUnlessDecided()
			wake.Await(ctx, local.handed)
		}
		return e.kind.openStream(ctx, e.tasks, run.ID, openRequest{run.Claim, name})
	}
	return &stream.Output{Owner: e.streams, ID: run.ID, Step: e.kind.name, Earlier: a.Streams, Open: open, Stuck: e.monitor.Stuck}
}
