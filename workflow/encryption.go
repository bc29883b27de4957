package workflow

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/entities/seal"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/wire"
)

// These names are stored. Release 0.3.0 would take an encrypted signal for a plain one, so it has its own method.
const (
	signalMethod        = "signal"
	sealedSignalMethod  = "signal-sealed"
	signalOrStartMethod = "signal-or-start"
)

// payloads encrypts and compares the values of a workflow, whose codec may encrypt.
type payloads struct{ *definition }

// sealSignal encrypts a signal's CBOR, if the codec encrypts.
func (p payloads) sealSignal(e signalMessage, log *slog.Logger) (signalMessage, error) {
	form, err := p.sealer.Form(p.encodeAnyInput)
	p.sealer.WarnIfUnfit(log, TypePrefix+p.name)
	if err != nil || form == seal.Clear {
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
	form, err := p.sealer.FormFor(p.input, p.inputs, input)
	if form == seal.Clear && err == nil {
		return digest(input), nil
	}
	sealed, err := p.inputComparer(input).Fingerprint()
	return sealed, temporary("encrypt the digest of the run's input", err)
}

// renewKeys encrypts what a run keeps of its first input with the codec's current key, so that an old key can be
// retired while the run continues. What cannot be decrypted stays as it is.
func (p payloads) renewKeys(start *started) error {
	if p.sealer == nil {
		return nil
	}
	var errs [2]error
	if len(start.Digest) != sha256.Size {
		start.Digest, errs[0] = orElse(start.Digest, p.reseal)
	}
	if first := start.First; first != nil {
		start.First = &payload{Empties: first.Empties}
		start.First.Input, errs[1] = orElse(first.Input, func(data []byte) ([]byte, error) {
			data, err := seal.Recode(p.input, p.inputs, p.inputs, data)
			return p.inputs.Fields().Compact(data), err
		})
	}
	return errors.Join(errs[:]...)
}

// orElse returns what convert makes of data, or else data. Its only error is that the codec is unavailable.
func orElse(data []byte, convert func([]byte) ([]byte, error)) ([]byte, error) {
	converted, err := convert(data)
	if err == nil {
		return converted, nil
	} else if codecwait.Is(err) {
		return data, err
	}
	return data, nil
}

func (p payloads) reseal(sealed []byte) ([]byte, error) {
	plain, err := p.sealer.Open(sealed)
	if err != nil {
		return nil, err
	}
	return p.sealer.Seal(plain)
}

// checkInput returns [ErrOtherInput] unless a run was started with the input.
func (p payloads) checkInput(start *started, input []byte) (err error) {
	same := bytes.Equal(start.Input, input)
	switch {
	case len(start.Digest) == sha256.Size:
		same, err = p.hasDigest(input, start.Digest)
	case start.Digest != nil:
		same, err = p.inputComparer(input).Matches(start.Digest)
		if err != nil && !codecwait.Is(err) && p.decodes(input) && p.decodes(start.Input) {
			return nil // only the digest's key is gone, which release 0.4.0 has never renewed
		}
	case !same && p.sealer != nil:
		same, err = seal.Same(p.input, p.inputs, start.Input, input)
	}
	if err == nil && !same {
		return ErrOtherInput
	}
	return temporary("compare the input with the run's", err)
}

func (p payloads) decodes(input []byte) bool {
	_, err := p.inputs.Decode(input, nil)
	return err == nil
}

// hasDigest reports whether a hash is that of the input, also from before the workflow had its codec.
func (p payloads) hasDigest(input, hash []byte) (bool, error) {
	same := func(data []byte) bool { return bytes.Equal(hash, digest(data)) }
	if same(input) || p.sealer == nil {
		return same(input), nil
	}
	plain, err := p.plainInputs(input)
	return slices.ContainsFunc(plain, same), err
}

// plainInputs returns what the workflow has sent for an input while it had a built-in codec.
func (p payloads) plainInputs(input []byte) (all [][]byte, _ error) {
	plain, err := seal.Plain(p.input, p.inputs, input)
	for _, one := range plain {
		all = append(all, one.Fields.Compact(one.Data))
	}
	return all, err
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
	form, err := p.sealer.Form(p.encodeAnyInput)
	return seal.Comparer{Sealer: p.sealer, Clear: form == seal.Clear && err == nil, Names: []string{signalMethod}, Digest: func() ([]byte, error) {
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
