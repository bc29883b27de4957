package entity

import (
	"context"
	"fmt"
	"reflect"
	"sync/atomic"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// ErrNotProvided means that [Get] found no value of a type on its node. It is temporary.
const ErrNotProvided = callerr.ErrNotProvided

// A Host is a *troupe.Node or a *[Sandbox].
type Host interface {
	Component(key any, create func() any) any
}

type dependencyKey[T any] struct{}

func dependency[T any](all work.Components) *atomic.Pointer[T] {
	return all(dependencyKey[T]{}, func() any { return new(atomic.Pointer[T]) }).(*atomic.Pointer[T])
}

// Provide makes a client, a setting or any other value available to [Get] on one node. It replaces
// an earlier value of type T. Call it before Join, because stored messages may run at once.
func Provide[T any](to Host, value T) { dependency[T](to.Component).Store(&value) }

// Get returns the value that was provided for exactly the type T. ctx is any context that Troupe has
// supplied or that [Join] has returned, or is derived from one.
//
// If there is no such value, Get does not return: the method or the task's attempt fails with
// [ErrNotProvided]. On a goroutine of your own, it panics.
func Get[T any](ctx context.Context) T {
	if all, ok := ctx.Value(work.ComponentsKey{}).(work.Components); ok {
		if value := dependency[T](all).Load(); value != nil {
			return *value
		}
	}
	panic(notProvided(ctx, reflect.TypeFor[T]()))
}

// notProvided returns the value of the panic with which Get ends a method or an attempt.
//
//go:noinline
func notProvided(ctx context.Context, t reflect.Type) work.Abort {
	if c := running.Of(ctx); c != nil {
		c.ExpectAbort()
	}
	err := fmt.Errorf("%w: call entity.Provide[%v] on every node before Join", ErrNotProvided, t)
	if !work.HasComponents(ctx) {
		err = fmt.Errorf("%w: %v: %s", ErrNotProvided, t, work.NoNode)
	}
	return work.Abort{Err: engine.Portable(err, true)}
}
