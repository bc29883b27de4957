package gateway

import (
	"context"
	"maps"
	"reflect"
	"unicode/utf8"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/stream"
)

// tails has, by step, the bytes of a character that the step's last chunk has not completed.
type tails map[string]string

// join puts a step's tail before its next chunk, and takes the new tail off that.
func (t tails) join(c entity.Chunk[any]) {
	if c.Reset {
		t[c.Step] = ""
		return
	}
	text := reflect.ValueOf(c.Value).Elem()
	whole, tail := stream.CutTail(t[c.Step] + text.String())
	text.SetString(whole)
	t[c.Step] = tail
}

// lacks reports whether a chunk goes on with a character that has begun before the read.
func (t tails) lacks(c entity.Chunk[any]) bool {
	_, seen := t[c.Step]
	text := reflect.ValueOf(c.Value).Elem().String()
	return !seen && !c.Reset && text != "" && !utf8.RuneStart(text[0])
}

// dropBeginning removes the rest of a character whose first bytes the stream has dropped.
func dropBeginning(c entity.Chunk[any]) {
	text := reflect.ValueOf(c.Value).Elem()
	for text.Len() > 0 && !utf8.RuneStart(text.String()[0]) {
		text.SetString(text.String()[1:])
	}
}

// wholeCharacters is for chunks of a string type. JSON has no form for a part of a character, so it moves those
// bytes to the step's next chunk.
func (read chunkReader) wholeCharacters(chunk reflect.Type) chunkReader {
	return func(ctx context.Context, id string, after int64, yield func(entity.Chunk[any], error) bool) {
		pending, more := tails{}, true
		read(ctx, id, after, func(c entity.Chunk[any], err error) bool {
			if err == nil && after > 0 && pending.lacks(c) {
				err = read.findTails(ctx, id, after, pending)
			}
			if err == nil && after == entity.Oldest && pending.lacks(c) {
				dropBeginning(c)
			}
			if err == nil && (c.Reset || reflect.ValueOf(c.Value).Elem().Len() > 0) {
				pending.join(c)
			}
			more = yield(c, err) && err == nil
			return more
		})
		for _, step := range sorting.Keys(pending) { // these are never completed
			if more && pending[step] != "" {
				text := reflect.New(chunk)
				text.Elem().SetString(pending[step])
				more = yield(entity.Chunk[any]{Step: step, Value: text.Interface()}, nil)
			}
		}
	}
}

// findTails adds the tails at a cursor, of the steps that pending lacks.
func (read chunkReader) findTails(ctx context.Context, id string, cursor int64, pending tails) (failure error) {
	earlier := tails{}
	read(ctx, id, entity.Oldest, func(c entity.Chunk[any], err error) bool {
		failure = err
		if err == nil && c.Cursor <= cursor {
			earlier.join(c)
		}
		return err == nil && c.Cursor < cursor
	})
	maps.Copy(earlier, pending)
	maps.Copy(pending, earlier)
	return failure
}
