// Package callers keeps two things in a context: the caller, which is the application's identity on
// whose behalf code runs, and the idempotency key, which may belong to that caller.
//
// An encoded caller is a hash of its name, followed by its value in CBOR. It is stored with
// messages and runs. The hash lets Troupe compare callers without knowing their Go type.
//
// Its only state is a cache of codecs and a throttled logger, which are safe for concurrent use.
package callers

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/wire"
)

// MaxSize is the size limit of an encoded caller, in bytes.
const MaxSize = 4 << 10

// An identity has the method of entity.Identity.
type identity interface{ CallerName() string }

const nameHashSize = 16

// HashOfName returns the bytes with which the encoding of a caller with that name begins.
func HashOfName(name string) []byte {
	sum := sha256.Sum256([]byte(name))
	return sum[:nameHashSize]
}

// nameOf takes a pointer to an identity. It does not call the method of a zero value, which means
// that there is no caller, and may be a nil pointer.
func nameOf(caller any) string {
	v := reflect.ValueOf(caller).Elem()
	if v.IsZero() || reflect.Indirect(v).IsZero() {
		return ""
	}
	return v.Interface().(identity).CallerName()
}

var codecs syncmap.Map // *erased.Codec by reflect.Type

// CodecOf returns the codec of a type of callers. It refuses a type that would lose a field on the
// way, or whose values could not be told from a missing caller.
func CodecOf(t erased.Type) (*erased.Codec, error) {
	if codec, ok := codecs.Load(t.Type); ok {
		return codec.(*erased.Codec), nil
	}
	codec, err := t.NewCodec("caller", nil)
	if err != nil {
		return nil, err
	}
	if hidden := codec.Fields().Hidden(); len(hidden) > 0 {
		return nil, fmt.Errorf(`entity: the tag json:"-" would drop %s from a caller: %s`, strings.Join(hidden, ", "), structure.HiddenAdvice)
	}
	if t.Type.Size() == 0 || t.Kind() == reflect.Pointer && t.Type.Elem().Size() == 0 {
		return nil, fmt.Errorf("entity: the caller type %v needs a field, because its zero value means no caller", t.Type)
	}
	codecs.Store(t.Type, codec)
	return codec, nil
}

// A throttledLogger limits the rate of a logger's warnings.
type throttledLogger struct {
	*drops.Log
	of *slog.Logger
}

// callerWarnings writes to the default logger, because a context does not lead to a node.
var callerWarnings atomic.Pointer[throttledLogger]

func warnOfCaller(t reflect.Type, err error) {
	log, current := callerWarnings.Load(), slog.Default()
	if log == nil || log.of != current {
		log = &throttledLogger{drops.NewLog(current), current}
		callerWarnings.Store(log)
	}
	log.Warn("a caller cannot be decoded, so the code runs without one", t.String(), slog.Any("error", err))
}

// Decode fills what into points to. It reports false if there is no caller, or if the value has
// another name than was encoded. The latter happens when it is decoded as the wrong type.
//
// It returns an error if the name is right although another field cannot be decoded, or seems to have been renamed.
// Names are unique among all types, so that is a caller of this type from a release in which the field was different.
func Decode(encoded []byte, t erased.Type, into any) (ok bool, _ error) {
	if len(encoded) < nameHashSize {
		return false, nil
	}
	var hasUnknown bool
	codec, err := CodecOf(t)
	if err == nil {
		hasUnknown, err = codec.Decode(encoded[nameHashSize:], into)
	}
	switch {
	case err == nil && !hasName(encoded, into):
		return false, nil
	case err == nil:
		if hasUnknown || codec.CanKeep() { // a wire.Unknown keeps a renamed field where the code does not read it
			err = checkRenames(encoded, t, codec)
		}
		return err == nil, err
	case hasNameInOtherFields(encoded, t):
		return false, fmt.Errorf("entity: the caller cannot be decoded as %v; deploy code whose fields have their former types: %s", t.Type, err.Error())
	}
	warnOfCaller(t.Type, err)
	return false, nil
}

// checkRenames returns an error if a field of a caller would read as zero because its data is under another key. That
// could lift a restriction such as ReadOnly. No ledger lists the type of callers, so only the keys can show a rename.
func checkRenames(encoded []byte, t erased.Type, codec *erased.Codec) error {
	renamed := codec.Fields().RenamedOrMoved(encoded[nameHashSize:])
	if len(renamed) == 0 {
		return nil
	}
	return fmt.Errorf("entity: the caller has data in the fields %.100q, which %v seems to have renamed; "+
		"deploy code that keeps a renamed field's key with a cbor tag, or that declares a removed or newer field", renamed, t.Type)
}

// hasName reports whether the identity that caller points to has the name that was encoded.
func hasName(encoded []byte, caller any) bool {
	return bytes.HasPrefix(encoded, HashOfName(nameOf(caller)))
}

// hasNameInOtherFields is hasName for those fields of a caller that can be decoded as t. Unlike
// the type's codec, wire.CBOR goes on after a field that fails, and leaves the others filled.
func hasNameInOtherFields(encoded []byte, t erased.Type) bool {
	defer func() { _ = recover() }() // CallerName may expect a pointer that another type's value lacks
	partial := t.New()
	_ = wire.CBOR.Decode(encoded[nameHashSize:], partial)
	return hasName(encoded, partial)
}

// With returns a context with the caller that the pointer caller points to. A caller without a name
// hides that of the parent context.
func With(ctx context.Context, t erased.Type, caller any) (context.Context, error) {
	codec, err := CodecOf(t)
	if err != nil {
		return nil, err
	}
	name := nameOf(caller)
	if name == "" {
		return &callerContext{Context: ctx}, nil
	}
	encoded, err := codec.Append(HashOfName(name), caller)
	switch {
	case err != nil:
		return nil, err
	case len(encoded) > MaxSize:
		return nil, fmt.Errorf("%w: a caller of %d bytes, limit %d", persist.ErrTooLarge, len(encoded), MaxSize)
	}
	decoded := t.New()
	if _, err := codec.Decode(encoded[nameHashSize:], decoded); err != nil || !hasName(encoded, decoded) {
		return nil, fmt.Errorf("entity: the name of a caller of type %v must depend only on the fields that are encoded", t.Type)
	}
	return &callerContext{ctx, encoded}, nil
}

// A callerContext is the result of [With].
type callerContext struct {
	context.Context
	encoded []byte
}

// KeyOwnerKey is the context key of the caller that owns the idempotency keys. Only [With] sets it.
// A caller that is inherited from a message does not own the keys: those are the application's, and
// must match in an attempt on a node that has dropped the caller.
type KeyOwnerKey struct{}

func (c *callerContext) Value(key any) any {
	switch key.(type) {
	case extension.CallerKey:
		return &c.encoded
	case KeyOwnerKey:
		return c
	}
	return c.Context.Value(key)
}

// ownKey returns the stored form of a caller's idempotency key. No HTTP header can have its first
// byte, so no other client can name it.
func (c *callerContext) ownKey(key string) string {
	sum := sha256.Sum256(slices.Concat(c.encoded[:nameHashSize], []byte(key)))
	return "\x1f" + base64.RawURLEncoding.EncodeToString(sum[:24])
}

// WithKey returns a context with an idempotency key. An empty key hides that of the parent.
func WithKey(ctx context.Context, key string) context.Context {
	return context.WithValue(ctx, extension.IdempotencyKey{}, key)
}

// KeyOf returns the idempotency key of a context as the application has given it, or "".
func KeyOf(ctx context.Context) string {
	key, _ := ctx.Value(extension.IdempotencyKey{}).(string)
	return key
}

// StoredKey returns the form in which a message carries the key of ctx, which must not be empty. A
// gateway's key is the same with and without quotes. Stored results have it with its quotes, so it
// is sent with them, and isQuoted tells the entity to look for both forms.
func StoredKey(ctx context.Context, key string) (stored string, isQuoted bool) {
	plain := extension.Unquote(key)
	if plain != key && ctx.Value(extension.HTTPKey{}) == nil {
		plain = key
	}
	if owner, ok := ctx.Value(KeyOwnerKey{}).(*callerContext); ok && owner.encoded != nil {
		return owner.ownKey(plain), false
	}
	return key, plain != key
}
