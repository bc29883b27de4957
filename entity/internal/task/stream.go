package task

import (
	"context"

	"github.com/troupe-go/troupe/entity/internal/builtin"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/stream"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// A writer is the attempt that has last opened one of a task's streams. The stream accepts chunks
// only with the latest token, which fences an attempt that has been replaced. It is stored.
type writer struct {
	Claim work.Claim `cbor:"1,keyasint"`
	Token int64      `cbor:"2,keyasint"`
}

// An openRequest asks for the token of a stream. The Go name is a part of the stored schema of its
// method, and must not change.
type openRequest struct {
	Claim  work.Claim
	Stream string
}

// A streamsCall is a call of a task's entity about its streams.
type streamsCall call

// open gives the current attempt its token, and can be repeated. If an earlier attempt has written,
// the stream tells its readers to discard those chunks.
func (t streamsCall) open(r openRequest) (token int64, _ error) {
	last, repeated := t.Streams[r.Stream]
	switch {
	case t.Claim != r.Claim:
		return 0, stream.ErrReplaced
	case last.Claim == r.Claim:
		return last.Token, nil
	case t.Streams == nil:
		t.Streams = map[string]writer{}
	}
	control := stream.Control{Token: last.Token + 1, Step: t.kind.name}
	if repeated {
		control.Resets = []string{control.Step}
	}
	t.Streams[r.Stream] = writer{r.Claim, control.Token}
	t.send(r.Stream, control)
	return control.Token, nil
}

func (t streamsCall) names() []string { return sorting.Keys(t.Streams) }

// end closes all streams that the task has opened, and starts their expiry.
func (t streamsCall) end() {
	for _, name := range t.names() {
		t.send(name, stream.Control{End: true, Expire: true})
	}
}

// send adds a message for a stream's entity to the commit.
func (t streamsCall) send(name string, c stream.Control) {
	encoded := work.EncodedCall{Type: stream.TypePrefix + name, Method: stream.ControlMethod, Arg: c.Encode()}
	t.ctx.Send(encoded, stream.ID(t.kind.typ.Name, t.ctx.ID()))
}

// streamSettled reports whether a task has opened a stream, or has ended.
func streamSettled(s *state, name string) (bool, error) {
	_, opened := s.Streams[name]
	return opened || s.Request.ID == "", nil
}

// newStreamOwner returns what the readers of the tasks' streams need. A reader waits until its task
// has opened the stream, or has ended.
func newStreamOwner(e *executor, n work.Node) *stream.Owner {
	await := func(ctx context.Context, id, name string, found func()) error {
		found() // an unknown task looks the same as one that has ended
		if err := builtin.AwaitDelivery(ctx, n, e.kind.typ.Name, id); err != nil {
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
	return &stream.Owner{Node: n, Type: e.kind.typ.Name, Codec: e.kind.codec, Await: await}
}

// newOutput returns where an attempt writes its chunks.
func (e *executor) newOutput(run work.Run, a attempt) *stream.Output {
	open := func(ctx context.Context, name string) (int64, error) {
		if local := e.locals.find(run.ID); local != nil { // the task needs its entity now
			go local.handOverUnlessDecided()
			wake.Await(ctx, local.handed)
		}
		return e.kind.openStream.Call(ctx, e.tasks, run.ID, openRequest{run.Claim, name})
	}
	return &stream.Output{Owner: e.streams, ID: run.ID, Step: e.kind.name, Earlier: a.Streams, Open: open, Stuck: e.monitor.Stuck}
}
