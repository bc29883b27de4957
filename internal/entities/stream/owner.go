package stream

import (
	"context"

	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/wire"
)

// An Owner is a workflow or a kind of task on one node.
type Owner struct {
	Node  work.Node
	Type  string
	Codec wire.Codec // of the chunks; may be nil
	// Await returns once a run or a task has committed a Control for the named stream, or has ended. It
	// calls found before it waits.
	Await func(ctx context.Context, id, name string, found func()) error

	codecs syncmap.Map // reflect.Type to *erased.Codec
}

// CodecOf returns the encoding of chunks of a type.
func (o *Owner) CodecOf(t erased.Type) (*erased.Codec, error) {
	if c, ok := o.codecs.Load(t.Type); ok {
		return c.(*erased.Codec), nil
	}
	c, err := t.NewCodec("chunk", o.Codec)
	if err == nil {
		o.codecs.Store(t.Type, c)
	}
	return c, err
}

// A Source leads to an Owner. A public type becomes one, without an exported method, by embedding a [Handle].
type Source interface{ owner() any }

// A Handle is a Source. It hides the Owner from the compiler of an application's packages.
type Handle struct{ to any }

func (h Handle) owner() any { return h.to }

// Handle returns a Source for the Owner.
func (o *Owner) Handle() Handle { return Handle{o} }

// OwnerOf returns nil for nil and for the zero Handle.
func OwnerOf(s Source) *Owner {
	if s == nil {
		return nil
	}
	o, _ := s.owner().(*Owner)
	return o
}

// FoundKey is the context key of a func() that a reader calls when it knows that the owner exists.
type FoundKey struct{}
