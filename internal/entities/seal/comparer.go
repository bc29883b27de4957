package seal

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"reflect"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/wire"
)

// A Comparer implements persist.Comparer.
//
// Its fingerprint is the encryption of a digest and a name. If the argument can keep fields, a zero byte, a byte that
// is 1 if it has kept any, and the digest of the [Whole] follow.
type Comparer struct {
	Sealer *Sealer
	Names  []string // of the method: its own, and then its aliases
	Digest func() ([]byte, error)
	// Whole may be nil. CanKeep means that the argument can contain a wire.Unknown.
	Whole   func() (Whole, error)
	CanKeep bool
	// Clear means that the codec does not encrypt. It needs no fingerprints, and may still read its earlier ones.
	Clear bool
}

// A Whole describes the fields of a value that [Digest] leaves out, because this build does not declare them.
type Whole struct {
	Digest []byte // of the declared and the kept fields together; nil unless the type can keep any
	// AsDeclared is the [Digest] of a build that declares the kept fields, if their types are plain. It recognizes a
	// first call whose fingerprint has no digest of the whole.
	AsDeclared          []byte
	HasKept, HasUnknown bool // the latter are dropped, and have data
}

// WholeOf decodes a value. If the codec does not wrap CBOR, it keeps no field, and the result has no digest.
func WholeOf(t erased.Type, c *erased.Codec, data []byte) (w Whole, _ error) {
	value := t.New()
	hasUnknown, err := c.Decode(data, value)
	if err != nil {
		return w, err
	}
	w.HasKept, w.HasUnknown = c.HasKept(value), hasUnknown && len(c.Dropped(data)) > 0
	if !c.CanKeep() {
		return w, nil
	}
	if w.HasKept {
		sum := sha256.Sum256((&walker{withKept: true}).text(reflect.ValueOf(value).Elem()))
		w.AsDeclared = sum[:]
	}
	inCBOR, err := t.NewCodec("plain", wire.CBOR)
	if err == nil {
		data, err = inCBOR.Append(nil, value)
	}
	if err == nil {
		sum := sha256.Sum256([]byte(structure.Essence(data)))
		w.Digest = sum[:]
	}
	return w, nil
}

// Fingerprint returns the encrypted digests and name, or nil.
func (c Comparer) Fingerprint() ([]byte, error) {
	if c.Clear {
		return nil, nil
	}
	digest, err := c.Digest()
	if err != nil {
		return nil, err
	}
	plain := append(digest, c.Names[0]...)
	if !c.CanKeep {
		return c.Sealer.Seal(plain)
	}
	whole, err := c.Whole()
	if err != nil {
		return nil, err
	}
	hasKept := byte(0)
	if whole.HasKept {
		hasKept = 1
	}
	return c.Sealer.Seal(slices.Concat(plain, []byte{0, hasKept}, whole.Digest))
}

// ErrPartial means that a build cannot tell whether two calls are the same.
var ErrPartial = errors.New("its argument has data in a field that this build lacks")

// Matches reports whether a fingerprint is that of the same call.
func (c Comparer) Matches(fingerprint []byte) (bool, error) {
	digest, err := c.Digest()
	if err != nil {
		return false, err
	}
	plain, err := c.Sealer.Open(fingerprint)
	if err != nil || len(plain) < len(digest) {
		return false, err
	}
	name, first, _ := bytes.Cut(plain[len(digest):], []byte{0})
	if !slices.Contains(c.Names, string(name)) {
		return false, nil
	}
	if isSame := bytes.HasPrefix(plain, digest); isSame || c.Whole == nil {
		return isSame, nil
	}
	whole, err := c.Whole()
	if err != nil {
		return false, err
	}
	if whole.AsDeclared != nil && bytes.HasPrefix(plain, whole.AsDeclared) {
		return true, nil
	}
	return whole.matches(first)
}

// matches takes the end of a fingerprint whose digest of the declared fields differs. That proves nothing if the two
// builds declare different fields.
func (w Whole) matches(first []byte) (bool, error) {
	canCompare := len(first) > 1 && w.Digest != nil
	switch {
	case w.HasUnknown, w.HasKept && !canCompare: // a node that declares the field can tell
		return false, ErrPartial
	case !canCompare:
		return false, nil
	}
	eitherHasKept := w.HasKept || first[0] == 1
	return eitherHasKept && bytes.Equal(first[1:], w.Digest), nil
}
