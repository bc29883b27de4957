package wire

import (
	"fmt"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
)

// roundtrip holds what is needed to treat a local reply as a remote one.
type roundtrip struct {
	named     *named
	checkSize func(bytes int) error
}

// replyRoundtrip is the actorhook.ReplyFilter that encodes and decodes a reply.
type replyRoundtrip[R any] roundtrip

func (r replyRoundtrip[R]) Value(v R) (R, error) {
	var none R
	data, err := appendReply(r.named, nil, v)
	if err != nil {
		return none, err
	}
	if err := r.checkSize(len(data)); err != nil {
		return none, actorhook.Fated(fmt.Errorf("reply of %s: %w", r.named.name, err), actor.Handled)
	}
	defer overwrite(data)
	if v, err = decodeReply[R](r.named, data); err != nil {
		return none, actorhook.Fated(err, actor.Handled)
	}
	return v, nil
}

func (replyRoundtrip[R]) Failure(err error) error { return DecodeError(AppendError(nil, err)) }

func overwrite(data []byte) {
	for i := range data {
		data[i] = 0xDB
	}
}
