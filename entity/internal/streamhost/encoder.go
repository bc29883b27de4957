package streamhost

import (
	"context"
	"fmt"
	"reflect"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/entities/stream"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
)

// A chunkEncoder encodes the chunks of one attempt for one stream, with the codec of its owner. Its
// values are pointers.
type chunkEncoder struct {
	stream string
	value  erased.Type
	out    *stream.Output
}

// await is next that waits for an application's codec, but not beyond ctx.
func (e chunkEncoder) await(ctx context.Context, value any) ([]byte, error) {
	if spec.IsBuiltInCodec(e.out.Owner.Codec) {
		return e.next(value)
	}
	chunk := codecwait.Unencoded{Encode: func() ([]byte, error) { return e.next(value) }}
	return chunk.Await(ctx, work.ReturnGrace/2, func(err error) { e.out.Stuck(e.out.ID, err) })
}

// next encodes an attempt's next chunk. A model's token may end within a character, which a codec
// such as JSON cannot store. Those bytes then go to the next chunk.
func (e chunkEncoder) next(value any) ([]byte, error) {
	if e.value.Kind() != reflect.String || e.out.Owner.Codec == nil {
		return e.encode(value)
	}
	pointer := func(text string) any {
		v := reflect.New(e.value.Type)
		v.Elem().SetString(text)
		return v.Interface()
	}
	earlier := e.out.SwapTail(e.stream, stream.Tail{})
	text := earlier.Text + reflect.ValueOf(value).Elem().String()
	var next stream.Tail
	var err error
	if whole, tail := stream.CutTail(text); tail != "" {
		next, err = e.tailOf(tail, pointer(tail))
		text = whole + tail[len(next.Text):]
	}
	var data []byte
	if err == nil {
		data, err = e.encode(pointer(text))
	}
	if err != nil {
		next = earlier
	}
	e.out.SwapTail(e.stream, next)
	return data, err
}

// tailOf returns the zero Tail if the codec stores a part of a character as it is. value points to
// text.
func (e chunkEncoder) tailOf(text string, value any) (stream.Tail, error) {
	codec, err := e.out.Owner.CodecOf(e.value)
	if err != nil {
		return stream.Tail{}, callerr.Permanent(err)
	}
	decoded := e.value.New()
	data, err := codec.Append(nil, value)
	if err == nil {
		err = spec.Decode(codec, data, decoded)
	}
	switch {
	case codecwait.Is(err):
		return stream.Tail{}, err
	case err != nil:
		return stream.Tail{Text: text}, nil
	case reflect.ValueOf(decoded).Elem().String() != text:
		return stream.Tail{Text: text, Encoded: data}, nil
	}
	return stream.Tail{}, nil
}

// encode returns a permanent error, unless a retry of the attempt could succeed.
func (e chunkEncoder) encode(value any) ([]byte, error) {
	codec, err := e.out.Owner.CodecOf(e.value)
	if err != nil {
		return nil, callerr.Permanent(err)
	}
	data, err := codec.Append(nil, value)
	if len(data) > stream.MaxChunk {
		return nil, callerr.Permanent(fmt.Errorf("%w: a chunk of %d bytes, limit %d", persist.ErrTooLarge, len(data), stream.MaxChunk))
	}
	if err != nil && !spec.IsBuiltInCodec(e.out.Owner.Codec) { // it may lack its key for now
		return nil, fmt.Errorf("%w: %w", persist.ErrTemporary, err)
	}
	return data, callerr.Permanent(err)
}
