package entity

import (
	"context"

	"github.com/troupe-go/troupe/entity/internal/callers"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// An Identity is an application's type for callers, such as a user with a tenant and roles. It is
// encoded as CBOR and stored with messages and runs, so leave secrets out of it. Its zero value, and a
// pointer to that, mean that there is no caller.
type Identity interface {
	// CallerName identifies the caller among all callers of all types, and does not change when its
	// credentials are refreshed. An empty name also means that there is no caller.
	CallerName() string
}

// MaxCaller is the size limit of an encoded caller, in bytes. It is 4 KiB.
const MaxCaller = callers.MaxSize

// ErrNoCaller means that a [CallerView], or a method with [NeedsCaller], was called without a caller of its type.
const ErrNoCaller = Error("entity: the call has no caller")

// WithCaller sets the caller of the calls, sends and runs that are made with the returned context, and
// makes their idempotency keys that caller's own. It fails if the caller cannot be encoded within
// [MaxCaller], if its type has no fields, or if a field is unexported or has only the tag json:"-".
// gateway.Authenticated calls it for each request.
func WithCaller[U Identity](ctx context.Context, caller U) (context.Context, error) {
	return callers.With(ctx, erased.TypeFor[U](), &caller)
}

// Caller returns on whose behalf a method, task, step or workflow runs. Pass its Ctx or its context. What
// that code starts has the same caller: calls, messages, timers, reminders, tasks, their results and runs.
//
// It returns false if there is no caller, or if it does not have the same name when it is decoded as U.
// If it cannot be decoded as U, slog's default logger also gets a rate-limited warning.
func Caller[U Identity](ctx interface{ Value(key any) any }) (caller U, ok bool) {
	if !callers.Decode(extension.CallerOf(ctx), erased.TypeFor[U](), &caller) {
		return *new(U), false
	}
	return caller, true
}

// NeedsCaller adapts a function that takes its caller, for [Method] or [Transaction]. Without a
// caller of type U, f is not called and the error is [ErrNoCaller], which the gateway answers with
// 401. For a view, use [CallerView].
func NeedsCaller[S any, U Identity, A, R any](f func(*S, Ctx, U, A) (R, error)) func(*S, Ctx, A) (R, error) {
	if f == nil {
		return nil // Join reports the method without a function
	}
	return func(s *S, c Ctx, arg A) (r R, _ error) {
		if caller, ok := Caller[U](c); ok {
			return f(s, c, caller, arg)
		}
		return r, ErrNoCaller
	}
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
	(*definition)(t).markPersonal(name)
	return view
}

//go:noinline
func (t *definition) markPersonal(name string) {
	if m := revealType(t).Methods[name]; m != nil {
		m.Personal = true
	}
}
