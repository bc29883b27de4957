package spec

import (
	"cmp"
	"errors"
	"fmt"
	"sync"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/wire"
)

// CodecName returns the name of a codec. A nil codec is the default, CBOR.
func CodecName(c wire.Codec) string { return cmp.Or(c, wire.CBOR).Name() }

// IsBuiltInCodec reports whether a codec is CBOR or JSON. Every node has those, they never wait for
// a key, and they give equal bytes for equal values. An application's codec promises none of that.
func IsBuiltInCodec(c wire.Codec) bool {
	name := CodecName(c)
	return name == wire.CBOR.Name() || name == wire.JSON.Name()
}

// CheckCodecs returns an error if a receiver could not decode a sender's result.
func CheckCodecs(sender, receiver wire.Codec) error {
	if name := CodecName(sender); name != CodecName(receiver) && !IsBuiltInCodec(sender) {
		return fmt.Errorf("entity: a result in the codec %q can only go to a type with the same codec", name)
	}
	return nil
}

// Decode is c.Decode for a reader that ignores unknown fields.
func Decode(c *erased.Codec, data []byte, into any) error {
	_, err := c.Decode(data, into)
	return err
}

// Decoder returns a function that decodes data into a new value of a type, and returns a pointer to
// that.
func Decoder(t erased.Type, c *erased.Codec) func([]byte) (any, error) {
	return func(data []byte) (any, error) {
		v := t.New()
		_, err := c.Decode(data, v)
		return v, err
	}
}

// ResultFields returns pointers to the fields of an entity.Result, given a pointer to it.
type ResultFields func(result any) (task *string, value any, err *error)

// A resultCodec encodes an entity.Result as a message.Result. The value in it has the codec of its
// sender, which is the receiver's own or a built-in one.
type resultCodec struct {
	fields ResultFields
	own    string                                   // the name of the codec with which this side encodes; it is known to work
	values map[string]func() (*erased.Codec, error) // by name; each is made on first use
}

// NewResultCodec returns the codec of an argument that is the result of a task or a request. If the
// type's own codec cannot encode the value, only another sender can have produced it, so CBOR takes
// its place.
func NewResultCodec(value erased.Type, fields ResultFields, name string, own wire.Codec) (*erased.Codec, error) {
	c := &resultCodec{fields, CodecName(own), map[string]func() (*erased.Codec, error){}}
	for _, codec := range []wire.Codec{wire.CBOR, wire.JSON, own} {
		c.values[CodecName(codec)] = sync.OnceValues(func() (*erased.Codec, error) { return value.NewCodec(name, codec) })
	}
	_, err := c.values[c.own]()
	if _, fallback := c.values[wire.CBOR.Name()](); err != nil && fallback == nil {
		c.own, err = wire.CBOR.Name(), nil
	}
	return &erased.Codec{Format: c, Append: c.append, Decode: c.decode}, err
}

// TakesResult reports whether the method's argument is the result of a task or a request.
func (m *Method) TakesResult() bool {
	_, is := m.Args.Format.(*resultCodec)
	return is
}

// value returns the named codec for the result's value.
func (c *resultCodec) value(codec string) (*erased.Codec, error) {
	if get := c.values[codec]; get != nil {
		return get()
	}
	return nil, fmt.Errorf("%w: a result has the unknown codec %.80q", wire.ErrUndecodable, codec)
}

func (c *resultCodec) append(dst []byte, from any) (_ []byte, err error) {
	task, value, failure := c.fields(from)
	e := message.Result{ID: message.TaskID(*task)}
	if *failure != nil {
		e.Error = wire.AppendError(nil, *failure)
	} else {
		v, _ := c.value(c.own) // checked in the declaration
		e.Codec = c.own
		e.Value, err = v.Append(nil, value)
	}
	dst, failed := message.Results.Append(dst, &e)
	return dst, errors.Join(err, failed)
}

// decode fills a zero Result. A workflow takes its value undecoded, as a work.RawResult.
func (c *resultCodec) decode(data []byte, into any) (unknownFields bool, err error) {
	task, value, failure := c.fields(into)
	e, _, err := message.Results.Decode(data)
	if err != nil {
		return false, err
	}
	*task = string(e.ID)
	raw, isRaw := value.(*work.RawResult)
	if isRaw {
		*raw = work.RawResult{Data: e.Value, Fitness: e.Fitness}
	}
	if e.Error != nil {
		*failure = wire.DecodeError(e.Error)
		if e.Final && callerr.OutcomeOf(*failure) != callerr.Rejected {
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

// Dropped implements erased.Format for the value, and not for its envelope.
func (c *resultCodec) Dropped(data []byte) []string {
	e, _, _ := message.Results.Decode(data) // Decode has succeeded
	v, _ := c.value(e.Codec)
	return v.Dropped(e.Value)
}

// valueOf returns the schema and the encoding of the value in a result that has been decoded.
func (c *resultCodec) valueOf(data []byte) (*structure.Schema, []byte) {
	e, _, _ := message.Results.Decode(data)
	v, _ := c.value(e.Codec)
	return v.Fields(), e.Value
}

// Schema implements erased.Format. It describes the value.
func (c *resultCodec) Schema() string {
	v, _ := c.value(c.own)
	return v.Schema()
}

// Fields implements erased.Format. It describes the envelope, because those are the bytes that are
// compacted and compared.
func (*resultCodec) Fields() *structure.Schema { return message.Results.Fields() }
