package seal

import (
	"bytes"
	"encoding/base64"
	"errors"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/wire"
)

// A Sealer encrypts bytes with an application's codec. It is nil for the built-in codecs.
type Sealer struct {
	name  string
	bytes *erased.Codec
	known atomic.Bool
	form  atomic.Uint32

	takesBytes atomic.Bool
}

// New accepts nil.
func New(c wire.Codec) *Sealer {
	if c == nil || c == wire.CBOR || c == wire.JSON {
		return nil
	}
	encoding, err := erased.NewCodec[[]byte]("sealed", c)
	if err != nil {
		return nil
	}
	return &Sealer{name: c.Name(), bytes: encoding}
}

// Name returns that of the codec.
func (s *Sealer) Name() string { return s.name }

// probes is how often a codec must refuse bytes and accept another value in turn, before that is taken for its
// design and not for an outage.
const probes = 10

// A Form is what a codec makes of a value.
type Form uint32

// The forms.
const (
	Clear         Form = iota // its bytes can be read, or it refuses a []byte
	Deterministic             // it encrypts, and gives the same bytes until its key changes
	Random                    // it gives other bytes each time
)

// probe fills whole groups of base64.
const probe = "a text that a codec hides if it encrypts.."

func formOf(first, second []byte) Form {
	shows := func(text string) bool { return bytes.Contains(first, []byte(text)) }
	switch {
	case !bytes.Equal(first, second):
		return Random
	case shows(probe) || shows(base64.StdEncoding.EncodeToString([]byte(probe))):
		return Clear
	}
	return Deterministic
}

// Form finds out whether the codec encrypts. encode gives it a value of the application, always the same. After an
// error the answer is not known: the codec may lack its key for now.
func (s *Sealer) Form(encode func() ([]byte, error)) (Form, error) {
	if s == nil {
		return Clear, nil
	}
	if s.known.Load() {
		return Form(s.form.Load()), nil
	}
	encodings := map[string]bool{}
	for range probes {
		first, err := s.Seal([]byte(probe))
		second, again := s.Seal([]byte(probe))
		err = errors.Join(err, again)
		if err == nil {
			s.takesBytes.Store(true)
			s.form.Store(uint32(formOf(first, second)))
			break
		} else if codecwait.Is(err) {
			return Clear, err
		}
		data, err := encode()
		if err != nil {
			return Clear, err
		}
		encodings[string(data)] = true
	}
	if len(encodings) == probes {
		return Clear, errRefusesBytes
	}
	s.known.Store(true)
	return Form(s.form.Load()), nil
}

// Encrypts reports whether the codec's Form is not Clear.
func (s *Sealer) Encrypts(encode func() ([]byte, error)) (bool, error) {
	form, err := s.Form(encode)
	return form != Clear, err
}

// FormFor is Form for an encoded value of the application. A value counts as Random if a clear codec would write
// other bytes for it, because it may come from a release that encrypts.
func (s *Sealer) FormFor(t erased.Type, c *erased.Codec, data []byte) (Form, error) {
	form, err := s.Form(func() ([]byte, error) { return Recode(t, c, c, data) })
	if s == nil || form != Clear || err != nil || !s.takesBytes.Load() {
		return form, err
	}
	own, err := Recode(t, c, c, data)
	if codecwait.Is(err) {
		return Clear, err
	} else if err == nil && !bytes.Equal(own, data) {
		return Random, nil
	}
	return Clear, nil
}

// Recode decodes a value and encodes it again.
func Recode(t erased.Type, from, to *erased.Codec, data []byte) ([]byte, error) {
	value := t.New()
	_, err := from.Decode(data, value)
	if err != nil {
		return nil, err
	}
	return to.Append(nil, value)
}

// An Encoding is a value in a built-in codec.
type Encoding struct {
	Data   []byte
	Fields *structure.Schema
}

// Plain returns what the built-in codecs make of a value. Its only error is that the codec is unavailable.
func Plain(t erased.Type, c *erased.Codec, data []byte) (all []Encoding, _ error) {
	for _, builtIn := range []wire.Codec{wire.CBOR, wire.JSON} {
		to, err := t.NewCodec("plain", builtIn)
		if err != nil {
			continue
		}
		plain, err := Recode(t, c, to, data)
		if codecwait.Is(err) {
			return nil, err
		} else if err == nil {
			all = append(all, Encoding{plain, to.Fields()})
		}
	}
	return all, nil
}

// errRefusesBytes is about a codec that evidently encrypts, but cannot be used for signals and for the digests of calls.
var errRefusesBytes = errors.New("the codec has a random nonce and refuses a []byte, so it could neither encrypt signals " +
	"nor recognize retries: let Append accept a []byte, and Decode a *[]byte")

// CheckCodec refuses a codec that has a random nonce and refuses bytes. encode is as for [Sealer.Form]. A codec that is
// unavailable passes, because a node must be able to start while its key service is away.
func CheckCodec(c wire.Codec, encode func() ([]byte, error)) error {
	if _, err := New(c).Form(encode); errors.Is(err, errRefusesBytes) {
		return err
	}
	return nil
}

// Seal encrypts.
func (s *Sealer) Seal(plain []byte) ([]byte, error) { return s.bytes.Append(nil, &plain) }

// Open decrypts.
func (s *Sealer) Open(sealed []byte) (plain []byte, err error) {
	if s == nil {
		return nil, errNoCodec
	}
	_, err = s.bytes.Decode(sealed, &plain)
	return plain, err
}

// A Digester is a state whose methods' arguments have encrypted parts, although its own codec is built in.
type Digester interface {
	// Comparer returns the zero Comparer for a call whose bytes can be compared. arg decodes the argument,
	// and returns a pointer.
	Comparer(components func(any, func() any) any, typ, method string, arg func() (any, error)) Comparer
}

var errNoCodec = errors.New("the value is encrypted, and the declaration no longer has its codec")
