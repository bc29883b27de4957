package entity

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
)

// An Identity is an application's type for callers, such as a user with a tenant and roles. It is
// encoded as CBOR and stored with messages and runs, so leave secrets out of it. Its zero value, and a
// pointer to that, mean that there is no caller.
type Identity interface {
	// CallerName identifies the caller among all callers of all types, and does not change when its
	// credentials are refreshed. An empty name also means that there is no caller.
	CallerName() string
}

// MaxCaller is the size limit of an encoded caller, in bytes.
const MaxCaller = 4 << 10

// ErrNoCaller means that a [CallerView], or a method with [NeedsCaller], was called without a caller of its type.
const ErrNoCaller = Error("entity: the call has no caller")

// WithCaller sets the caller of the calls, sends and runs that are made with the returned context, and
// makes their idempotency keys that caller's own. It fails if the caller cannot be encoded within
// [MaxCaller], if its type has no fields, or if a field is unexported or has only the tag json:"-".
// gateway.Authenticated calls it for each request.
func WithCaller[U Identity](ctx context.Context, caller U) (context.Context, error) {
	return withCaller(ctx, erased.TypeFor[U](), &caller)
}

// Caller returns on whose behalf a method, task, step or workflow runs. Pass its Ctx or its context. What
// that code starts has the same caller: calls, messages, timers, reminders, tasks, their results and runs.
//
// It returns false if there is no caller, or if it does not have the same name when it is decoded as U.
// If it cannot be decoded as U, slog's default logger also gets a rate-limited warning.
func Caller[U Identity](ctx interface{ Value(key any) any }) (caller U, ok bool) {
	if !decodeCaller(extension.CallerOf(ctx), erased.TypeFor[U](), &caller) {
		return *new(U), false
	}
	return caller, true
}

// CallerView is [View] for a result that depends on the caller. Without a caller of type U, f is not
// called and the error is [ErrNoCaller]. Each caller's watch gets that caller's results.
func CallerView[S any, U Identity, A, R any](t *Type[S], name string, f func(*S, U, A) (R, error)) ViewOp[S, A, R] {
	var read func(*S, Ctx, A) (R, error)
	if f != nil {
		read = func(s *S, c Ctx, arg A) (r R, _ error) {
			if caller, ok := Caller[U](c); ok {
				return f(s, caller, arg)
			}
			return r, ErrNoCaller
		}
	}
	view := declare(t, name, true, read)
	if m := t.methods[name]; m != nil {
		m.personal = true
	}
	return view
}

// An encoded caller is a hash of its name, and its value. It is stored.
const nameHashSize = 16

func hashOfName(name string) []byte {
	sum := sha256.Sum256([]byte(name))
	return sum[:nameHashSize]
}

// nameOf takes a pointer to an Identity.
func nameOf(caller any) string {
	v := reflect.ValueOf(caller).Elem()
	if v.IsZero() || reflect.Indirect(v).IsZero() {
		return ""
	}
	return v.Interface().(Identity).CallerName()
}

var callerCodecs syncmap.Map // reflect.Type to *erased.Codec

func callerCodec(t erased.Type) (*erased.Codec, error) {
	if codec, ok := callerCodecs.Load(t.Type); ok {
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
	callerCodecs.Store(t.Type, codec)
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

func decodeCaller(encoded []byte, t erased.Type, into any) bool {
	if len(encoded) < nameHashSize {
		return false
	}
	codec, err := callerCodec(t)
	if err == nil {
		_, err = codec.Decode(encoded[nameHashSize:], into)
	}
	if err != nil {
		warnOfCaller(t.Type, err)
		return false
	}
	return bytes.HasPrefix(encoded, hashOfName(nameOf(into)))
}

func withCaller(ctx context.Context, t erased.Type, caller any) (context.Context, error) {
	codec, err := callerCodec(t)
	if err != nil {
		return nil, err
	}
	name := nameOf(caller)
	if name == "" {
		return &callerContext{Context: ctx}, nil
	}
	encoded, err := codec.Append(hashOfName(name), caller)
	switch {
	case err != nil:
		return nil, err
	case len(encoded) > MaxCaller:
		return nil, fmt.Errorf("%w: a caller of %d bytes, limit %d", persist.ErrTooLarge, len(encoded), MaxCaller)
	case !decodeCaller(encoded, t, t.New()):
		return nil, fmt.Errorf("entity: the name of a caller of type %v must depend only on the fields that are encoded", t.Type)
	}
	return &callerContext{ctx, encoded}, nil
}

// A callerContext is the result of [WithCaller].
type callerContext struct {
	context.Context
	encoded []byte
}

// keyOwnerKey is the context key of the callerContext. A caller that is only inherited does not own the
// keys: those are the application's, and must match in an attempt on a node that has dropped the caller.
type keyOwnerKey struct{}

func (c *callerContext) Value(key any) any {
	switch key.(type) {
	case extension.CallerKey:
		return &c.encoded
	case keyOwnerKey:
		return c
	}
	return c.Context.Value(key)
}

// ownKey returns the stored form of a caller's idempotency key. No HTTP header can have its first byte.
func (c *callerContext) ownKey(key string) string {
	sum := sha256.Sum256(slices.Concat(c.encoded[:nameHashSize], []byte(key)))
	return "\x1f" + base64.RawURLEncoding.EncodeToString(sum[:24])
}

// stamp gives a message the caller and the idempotency key of a context, or a nonce if that has no key.
func (m *Message) stamp(ctx context.Context) {
	m.Caller = extension.CallerOf(ctx)
	m.Key, _ = ctx.Value(idempotencyKey{}).(string)
	if m.Key == "" {
		m.Nonce = newNonce()
		return
	}
	m.KeyTTL = lifetimeOf(ctx, m.Key)
	plain := extension.Unquote(m.Key)
	if plain != m.Key && ctx.Value(extension.HTTPKey{}) == nil {
		plain = m.Key
	}
	if owner, ok := ctx.Value(keyOwnerKey{}).(*callerContext); ok && owner.encoded != nil {
		m.Key = owner.ownKey(plain)
	} else {
		m.HTTP = plain != m.Key // stored results have it with its quotes, so it is sent with them
	}
}
