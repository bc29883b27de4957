package entity

import (
	"context"

	"github.com/troupe-go/troupe/entity/internal/callers"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/work"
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
//
// If it has that name, but another field has changed its type or seems to have been renamed, Caller does not return. The
// method or the attempt fails with [ErrTemporary], and a workflow's run stalls. Elsewhere it panics.
func Caller[U Identity](ctx interface{ Value(key any) any }) (caller U, ok bool) {
	ok, err := decodeCaller(ctx, erased.TypeFor[U](), &caller)
	if err != nil {
		abort(ctx, err)
	}
	if !ok {
		return *new(U), false
	}
	return caller, true
}

// decodeCaller fails temporarily for a caller of a changed type, which code of another release can decode.
func decodeCaller(ctx interface{ Value(key any) any }, t erased.Type, into any) (ok bool, _ error) {
	ok, err := callers.Decode(extension.CallerOf(ctx), t, into)
	return ok, engine.Portable(err, true)
}

// requireCaller is decodeCaller for code that needs one.
func requireCaller(c Ctx, t erased.Type, into any) error {
	ok, err := decodeCaller(c, t, into)
	if !ok && err == nil {
		return ErrNoCaller
	}
	return err
}

// abort ends the method or the attempt of ctx with an error. A workflow's Ctx is no context.Context, and gets an ordinary
// panic. That stalls the run, which an error would fail for good.
//
//go:noinline
func abort(ctx any, err error) {
	inner, isContext := ctx.(context.Context)
	if !isContext {
		panic(err)
	}
	if c := running.Of(inner); c != nil {
		c.ExpectAbort()
	}
	panic(work.Abort{Err: err})
}

// NeedsCaller adapts a function that takes its caller, for [Method] or [Transaction]. Without a
// caller of type U, f is not called and the error is [ErrNoCaller], which the gateway answers with
// 401. For a view, use [CallerView].
func NeedsCaller[S any, U Identity, A, R any](f func(*S, Ctx, U, A) (R, error)) func(*S, Ctx, A) (R, error) {
	if f == nil {
		return nil // Join reports the method without a function
	}
	return func(s *S, c Ctx, arg A) (r R, _ error) {
		var caller U
		if err := requireCaller(c, erased.TypeFor[U](), &caller); err != nil {
			return r, err
		}
		return f(s, c, caller, arg)
	}
}

// CallerView is [View] for a result that depends on the caller. Without a caller of type U, f is not
// called and the error is [ErrNoCaller]. Each caller's watch gets that caller's results.
func CallerView[S any, U Identity, A, R any](t *Type[S], name string, f func(*S, U, A) (R, error)) ViewOp[S, A, R] {
	var read func(*S, Ctx, A) (R, error)
	if f != nil {
		read = func(s *S, c Ctx, arg A) (r R, _ error) {
			var caller U
			if err := requireCaller(c, erased.TypeFor[U](), &caller); err != nil {
				return r, err
			}
			return f(s, caller, arg)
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
