package entity

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"sync"

	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/wire"
)

// A TaskID identifies a task or a request. It is text that can be stored in a state or an event.
type TaskID string

// A Result is the argument of the method that learns how a task or a request has ended.
type Result[R any] struct {
	Task  TaskID
	Value R
	Err   error // nil after a success; it keeps its text and its [Error] constants
}

// anyResult is a *[Result] of any type.
type anyResult interface {
	types() (whole reflect.Type, value erased.Type)
	fields() (task *TaskID, value any, err *error)
}

func (*Result[R]) types() (whole reflect.Type, value erased.Type) {
	return reflect.TypeFor[Result[R]](), erased.TypeFor[R]()
}

func (r *Result[R]) fields() (task *TaskID, value any, err *error) { return &r.Task, &r.Value, &r.Err }

// newArgumentCodec is t.NewCodec, except for a Result.
func newArgumentCodec(t erased.Type, name string, c wire.Codec) (*erased.Codec, error) {
	r, ok := t.New().(anyResult)
	if !ok {
		return t.NewCodec(name, c)
	}
	whole, value := r.types()
	if whole != t.Type { // a struct that embeds a Result
		return nil, fmt.Errorf("%s: a Result must be the whole argument", name)
	}
	results, err := newResultCodec(value, name, c)
	return &erased.Codec{Format: results, Append: results.append, Decode: results.decode}, err
}

// A resultCodec encodes a Result as an encodedResult. The value has the codec of its sender, which
// is the receiver's or a built-in one.
type resultCodec struct {
	own    string
	values map[string]func() (*erased.Codec, error) // by the codec's name
}

func newResultCodec(value erased.Type, name string, own wire.Codec) (*resultCodec, error) {
	c := &resultCodec{codecName(own), map[string]func() (*erased.Codec, error){}}
	for _, codec := range []wire.Codec{wire.CBOR, wire.JSON, own} {
		c.values[codecName(codec)] = sync.OnceValues(func() (*erased.Codec, error) { return value.NewCodec(name, codec) })
	}
	_, err := c.values[c.own]()
	if _, fallback := c.values[wire.CBOR.Name()](); err != nil && fallback == nil {
		c.own, err = wire.CBOR.Name(), nil
	}
	return c, err
}

func codecName(c wire.Codec) string { return cmp.Or(c, wire.CBOR).Name() }

func builtIn(codec string) bool { return codec == wire.CBOR.Name() || codec == wire.JSON.Name() }

// checkCodecs returns an error if a receiver could not decode a sender's result.
func checkCodecs(sender, receiver wire.Codec) error {
	if name := codecName(sender); name != codecName(receiver) && !builtIn(name) {
		return fmt.Errorf("entity: a result in the codec %q can only go to a type with the same codec", name)
	}
	return nil
}

func (c *resultCodec) value(codec string) (*erased.Codec, error) {
	if get := c.values[codec]; get != nil {
		return get()
	}
	return nil, fmt.Errorf("%w: a result has the unknown codec %.80q", wire.ErrUndecodable, codec)
}

func (c *resultCodec) append(dst []byte, from any) (_ []byte, err error) {
	task, value, failure := from.(anyResult).fields()
	e := encodedResult{ID: *task}
	if *failure != nil {
		e.Error = wire.AppendError(nil, *failure)
	} else {
		v, _ := c.value(c.own) // checked in the declaration
		e.Codec = c.own
		e.Value, err = v.Append(nil, value)
	}
	dst, failed := encodedResults.Append(dst, &e)
	return dst, errors.Join(err, failed)
}

// decode fills a zero Result.
func (c *resultCodec) decode(data []byte, into any) (unknownFields bool, err error) {
	task, value, failure := into.(anyResult).fields()
	e, _, err := encodedResults.Decode(data)
	if err != nil {
		return false, err
	}
	*task = e.ID
	raw, isRaw := value.(*work.RawResult)
	if isRaw {
		*raw = work.RawResult{Data: e.Value, Fitness: e.Fitness}
	}
	if e.Error != nil {
		*failure = wire.DecodeError(e.Error)
		if e.Final && OutcomeOf(*failure) != Rejected {
			*failure = work.FinalError{Err: *failure}
		}
		return false, nil
	}
	if isRaw {
		return false, nil
	}
	v, err := c.value(e.Codec)
	if err != nil {
		return false, err
	}
	return v.Decode(e.Value, value)
}

func (c *resultCodec) Dropped(data []byte) []string {
	e, _, _ := encodedResults.Decode(data) // Decode has succeeded
	v, _ := c.value(e.Codec)
	return v.Dropped(e.Value)
}

// valueOf returns the schema and the encoding of the value in a result that has been decoded.
func (c *resultCodec) valueOf(data []byte) (*structure.Schema, []byte) {
	e, _, _ := encodedResults.Decode(data)
	v, _ := c.value(e.Codec)
	return v.Fields(), e.Value
}

func (c *resultCodec) Schema() string {
	v, _ := c.value(c.own)
	return v.Schema()
}

func (*resultCodec) Fields() *structure.Schema { return encodedResults.Fields() }
