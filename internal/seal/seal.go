// Package seal supports codecs that encrypt with a random nonce, whose bytes cannot be compared.
//
// Values are compared by a digest instead. A digest that is stored is encrypted with the same codec, because
// it would otherwise confirm a guess of the value.
package seal

import (
	"bytes"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/erased"
	"github.com/troupe-go/troupe/wire"
)

// A Sealer encrypts bytes with an application's codec. It is nil for the built-in codecs.
type Sealer struct {
	name          string
	bytes         *erased.Codec
	known, random atomic.Bool
	unfit         atomic.Bool // it is random, but refuses bytes
	warning       sync.Once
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

// Random reports whether the codec encodes the same bytes differently each time. encode gives it a value of
// the application, always the same. After an error the answer is not known: the codec may lack its key for now.
func (s *Sealer) Random(encode func() ([]byte, error)) (bool, error) {
	if s == nil {
		return false, nil
	}
	if s.known.Load() {
		return s.random.Load(), nil
	}
	encodings := map[string]bool{}
	for range probes {
		first, err := s.Seal([]byte("probe"))
		second, again := s.Seal([]byte("probe"))
		if err == nil && again == nil {
			s.random.Store(!bytes.Equal(first, second))
			break
		}
		data, err := encode()
		if err != nil {
			return false, err
		}
		encodings[string(data)] = true
	}
	s.unfit.Store(len(encodings) == probes)
	s.known.Store(true)
	return s.random.Load(), nil
}

// RandomFor is Random with an encoded value of the application.
func (s *Sealer) RandomFor(t erased.Type, c *erased.Codec, data []byte) (bool, error) {
	return s.Random(func() ([]byte, error) {
		value := t.New()
		_, err := c.Decode(data, value)
		if err != nil {
			return nil, err
		}
		return c.Append(nil, value)
	})
}

// WarnIfUnfit logs once that [Sealer.Random] has found a random codec that refuses bytes. That is no error,
// because released programs may have one.
func (s *Sealer) WarnIfUnfit(log *slog.Logger, typ string) {
	if s == nil || !s.unfit.Load() {
		return
	}
	s.warning.Do(func() {
		log.Warn("the codec has a random nonce and refuses a []byte, so retries are refused and signal values are not encrypted",
			slog.String("type", typ), slog.String("codec", s.name), slog.String("advice", "let Append accept a []byte, and Decode a *[]byte"))
	})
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

// A Comparer implements persist.Comparer.
type Comparer struct {
	Sealer *Sealer
	Names  []string // of the method: its own, and then its aliases
	Digest func() ([]byte, error)
}

// Fingerprint returns the encrypted digest and name.
func (c Comparer) Fingerprint() ([]byte, error) {
	digest, err := c.Digest()
	if err != nil {
		return nil, err
	}
	return c.Sealer.Seal(append(digest, c.Names[0]...))
}

// Matches reports whether a fingerprint is that of the same call.
func (c Comparer) Matches(fingerprint []byte) (bool, error) {
	digest, err := c.Digest()
	if err != nil {
		return false, err
	}
	plain, err := c.Sealer.Open(fingerprint)
	name, same := bytes.CutPrefix(plain, digest)
	return same && slices.Contains(c.Names, string(name)), err
}

// A Digester is a state whose methods' arguments have encrypted parts, although its own codec is built in.
type Digester interface {
	// Comparer returns the zero Comparer for a call whose bytes can be compared. arg decodes the argument,
	// and returns a pointer.
	Comparer(components func(any, func() any) any, typ, method string, arg func() (any, error)) Comparer
}

var errNoCodec = errors.New("the value is encrypted, and the declaration no longer has its codec")
