package client

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"strings"
)

// A Chunk is a value of a stream, or a reset.
type Chunk[V any] struct {
	Cursor int64  // resumes [Read] after this chunk
	Step   string // the step or task that has written it
	Value  V
	// Reset means that the earlier chunks of Step are void. Value is zero.
	Reset bool
}

// Oldest is the cursor for the oldest chunk that a stream has kept.
const Oldest = -1

// Read yields the chunks of a route of gateway.Stream, and ends when their run or task has ended, with any
// outcome. after is 0, [Oldest] or the Cursor of a chunk. It resumes by itself after a lost connection or an outage. An
// error is the last value. It is [ErrNotFound] if the stream was deleted, also if the ID has a new run,
// and [ErrGap] if the next chunk was dropped.
func Read[V any](ctx context.Context, c *Client, path string, after int64) iter.Seq2[Chunk[V], error] {
	return func(yield func(Chunk[V], error) bool) {
		var value, zero V
		read(ctx, c, path, after, &value, func(c Chunk[struct{}], err error) bool {
			typed := Chunk[V]{c.Cursor, c.Step, value, c.Reset}
			value = zero
			return yield(typed, err)
		})
	}
}

// read is [Read] that decodes each value into a pointer.
func read(ctx context.Context, c *Client, path string, after int64, into any, yield func(Chunk[struct{}], error) bool) {
	if after == Oldest {
		separator := "?"
		if strings.Contains(path, "?") {
			separator = "&"
		}
		path, after = path+separator+"from=oldest", 0
	}
	w := &watch{call: call{client: c, method: http.MethodGet, path: path}, cursor: after, chunks: true}
	step := ""
	w.follow(ctx, func(e event, err error) bool {
		chunk := Chunk[struct{}]{Cursor: w.cursor, Step: step, Reset: e.name == "reset"}
		switch {
		case err != nil:
		case e.name == "end":
			return false
		case e.name == "step":
			err = w.decodeEvent(e, &step)
			if err == nil {
				return true
			}
		case chunk.Reset:
			err = w.decodeEvent(e, &chunk.Step)
		case step == "":
			err = w.errorOf(failure{err: errors.New("the route has updates and not chunks; use Watch")})
		default:
			err = w.decodeEvent(e, into)
		}
		more := yield(chunk, err)
		return more && err == nil
	})
}
