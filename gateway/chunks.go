package gateway

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"reflect"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/stream"
)

// Stream exposes the stream of a run or a task as a GET, which always answers with server-sent events.
// Last-Event-ID or the query parameter lastEventId resumes it, on any node. An unknown run gets 404. If the next
// chunks were dropped, the problem has the status 410; the query from=oldest begins at the oldest that is kept.
//
// An unnamed event has a chunk as JSON. The event "step" names the step of the chunks that follow it, and
// "reset" one whose chunks so far are void. The last event is "end" or "problem".
func Stream[V any](api *API, path string, from entity.StreamSource, s *entity.Stream[V], options ...Option) {
	api.addChunks(path, from, s.Name(), reflect.TypeFor[V](), options, func(ctx context.Context, id string, after int64, yield func(entity.Chunk[any], error) bool) {
		for c, err := range s.Read(ctx, from, id, after) {
			if !yield(entity.Chunk[any]{Cursor: c.Cursor, Step: c.Step, Value: &c.Value, Reset: c.Reset}, err) {
				return
			}
		}
	})
}

// A chunkReader is entity.Stream.Read with pointers as values.
type chunkReader func(ctx context.Context, id string, after int64, yield func(entity.Chunk[any], error) bool)

func (a *API) addChunks(path string, from entity.StreamSource, name string, chunk reflect.Type, options []Option, read chunkReader) {
	a.whenJoined(path, from, func(ctx context.Context) bool {
		source := stream.From(ctx, from)
		if _, isDeclaration := from.(entity.Joinable); isDeclaration && stream.OwnerOf(source) == nil {
			return false
		}
		a.addChunksOf(path, source, name, chunk, options, read)
		return true
	})
}

func (a *API) addChunksOf(path string, from entity.StreamSource, name string, chunk reflect.Type, options []Option, read chunkReader) {
	r := &route{streams: true, chunks: true, pattern: http.MethodGet + " " + path}
	owner := stream.OwnerOf(from)
	if owner == nil {
		r.refuse("the workflow or task of a stream must be joined first")
		return
	}
	if chunk.Kind() == reflect.String {
		read = read.wholeCharacters(chunk)
	}
	r.call = Call{Type: owner.Type, Method: "stream:" + name}
	r.serveRead(operation{argument: reflect.TypeFor[entity.None](), result: chunk}, read.updates)
	a.add(http.MethodGet, path, r, options)
}

// updates is a watcher.
func (read chunkReader) updates(ctx context.Context, id string, _ any, after int64, yield func(update) bool) {
	ctx = context.WithValue(ctx, stream.FoundKey{}, func() { yield(update{opens: true}) })
	err := read.pass(ctx, id, after, yield)
	if errors.Is(err, entity.ErrCursor) { // unlike a watch it does not start again: the ID may have another run
		err = &problem{Status: http.StatusNotFound, Code: "not-found", Detail: "the stream was deleted, or the cursor is that of another"}
	} else if errors.Is(err, entity.ErrGap) {
		err = &problem{Status: http.StatusGone, Code: "gap", Detail: "the stream was full, and has dropped the next chunks; ask for ?from=oldest"}
	}
	yield(update{name: "end", value: entity.None{}, noID: true, err: err})
}

// pass yields the events of one read. It returns nil only at the stream's end.
func (read chunkReader) pass(ctx context.Context, id string, after int64, yield func(update) bool) (failure error) {
	step := ""
	read(ctx, id, after, func(c entity.Chunk[any], err error) bool {
		switch {
		case err != nil:
			failure = err
			return false
		case c.Reset:
			return yield(update{seq: c.Cursor, name: "reset", value: c.Step})
		case c.Step != step:
			step = c.Step
			yield(update{name: "step", value: step, noID: true})
		}
		return yield(update{seq: c.Cursor, value: c.Value, noID: c.Cursor == 0})
	})
	return cmp.Or(failure, ctx.Err())
}
