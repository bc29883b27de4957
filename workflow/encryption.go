package workflow

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"reflect"
	"strings"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/seal"
	"github.com/troupe-go/troupe/internal/structure"
	"github.com/troupe-go/troupe/internal/work"
	"github.com/troupe-go/troupe/wire"
)

// These names are stored. Release 0.3.0 would take an encrypted signal for a plain one, so it has its own method.
const (
	signalMethod        = "signal"
	sealedSignalMethod  = "signal-sealed"
	signalOrStartMethod = "signal-or-start"
)

// payloads encrypts and compares the values of a workflow, whose codec may have a random nonce.
type payloads struct{ *definition }

// sealSignal encrypts a signal's CBOR, if the codec is random.
func (p payloads) sealSignal(e signalMessage, log *slog.Logger) (signalMessage, error) {
	random, err := p.sealer.Random(p.encodeAnyInput)
	p.sealer.WarnIfUnfit(log, TypePrefix+p.name)
	if err != nil || !random {
		return e, err
	}
	data, err := p.sealer.Seal(structure.Restore(e.Value, e.Empties))
	return signalMessage{Name: e.Name, Codec: p.sealer.Name(), Value: data}, cmp.Or(err, checkSize("signal", data))
}

func (p payloads) encodeAnyInput() ([]byte, error) {
	input := p.input.New()
	if p.input.Kind() == reflect.Pointer { // a codec may refuse nil
		reflect.ValueOf(input).Elem().Set(reflect.New(p.input.Elem()))
	}
	data, err := p.inputs.Append(nil, input)
	return data, temporary("test the workflow's codec", err)
}

// openSignal returns a signal's CBOR.
func (p payloads) openSignal(codec string, value []byte) ([]byte, error) {
	if codec == "" {
		return value, nil
	}
	return p.sealer.Open(value)
}

func signalCodec(e *signalled) string { return cmp.Or(e.Codec, wire.CBOR.Name()) }

func digest(data []byte) []byte {
	sum := sha256.Sum256(data)
	return sum[:]
}

func (p payloads) inputComparer(input []byte) seal.Comparer {
	return seal.Comparer{Sealer: p.sealer, Names: []string{"input"}, Digest: func() ([]byte, error) { return seal.Digest(p.input, p.inputs, input) }}
}

// fingerprint returns what a run that continues keeps of its first input. An encrypted one is longer than a hash.
func (p payloads) fingerprint(input []byte) ([]byte, error) {
	random, err := p.sealer.RandomFor(p.input, p.inputs, input)
	if !random && err == nil {
		return digest(input), nil
	}
	sealed, err := p.inputComparer(input).Fingerprint()
	return sealed, temporary("encrypt the digest of the run's input", err)
}

// checkInput returns [ErrOtherInput] unless a run was started with the input.
func (p payloads) checkInput(start *started, input []byte) (err error) {
	same := bytes.Equal(start.Input, input)
	switch {
	case len(start.Digest) == sha256.Size:
		same = bytes.Equal(start.Digest, digest(input))
	case start.Digest != nil:
		same, err = p.inputComparer(input).Matches(start.Digest)
	case !same && p.sealer != nil:
		same, err = seal.Same(p.input, p.inputs, start.Input, input)
	}
	if err == nil && !same {
		return ErrOtherInput
	}
	return temporary("compare the input with the run's", err)
}

func (p payloads) sameResult(a, b []byte) bool {
	same := bytes.Equal(a, b)
	if !same && p.sealer != nil {
		same, _ = seal.Same(p.result, p.results, a, b) // one that cannot be decoded differs
	}
	return same
}

// temporary marks the error of a codec, which may lack its key for now. It returns nil for nil.
func temporary(doing string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %s: %w", entity.ErrTemporary, doing, err)
}

// Comparer implements seal.Digester.
func (*history) Comparer(all work.Components, typ, method string, arg func() (any, error)) seal.Comparer {
	p := payloads{slot(all, strings.TrimPrefix(typ, TypePrefix)).Load().declared.Load()}
	if method != signalMethod && method != sealedSignalMethod && method != signalOrStartMethod {
		return seal.Comparer{}
	}
	random, err := p.sealer.Random(p.encodeAnyInput)
	if !random && err == nil {
		return seal.Comparer{}
	}
	return seal.Comparer{Sealer: p.sealer, Names: []string{signalMethod}, Digest: func() ([]byte, error) {
		decoded, err := arg()
		if err != nil {
			return nil, err
		}
		if r, starts := decoded.(*signalOrStart); starts {
			return p.signalDigest(r.Signal.signal(), r.Input)
		}
		return p.signalDigest(decoded.(*storedEvent).signal(), nil)
	}}
}

func (p payloads) signalDigest(e signalMessage, input []byte) ([]byte, error) {
	value, err := p.openSignal(e.Codec, e.Value)
	if err == nil && input != nil {
		input, err = seal.Digest(p.input, p.inputs, input)
	}
	return digest(fmt.Appendf(nil, "%q %x %s", e.Name, input, value)), err
}
