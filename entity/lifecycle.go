package entity

import (
	"errors"

	"github.com/troupe-go/troupe/internal/basics/erased"
)

// KeepOnMove makes the state of an [InMemory] entity follow it to another node, when its shard is rebalanced or its
// node leaves. A crash, a panic or a passivation still loses it. Timers move only with [KeepTimers].
//
// The state must be encodable, and fit troupe.Config.MaxFrame. Between versions of the program it can change as a
// stored state can, also with [StateName] and [Upcast].
func KeepOnMove() Option { return func(o *settings) { o.keepOnMove = true } }

// OnActivate declares a function that runs whenever an entity comes into memory, before its first method or view, and
// again after [Ctx.Delete]. After a graceful move it runs at once. Use it to start timers, and to open what the entity
// holds in this process. It has no caller.
//
// cleanup, which may be nil, runs when the entity stops or is deleted, and is awaited for 5 s. A crash skips it, so it
// should only free resources. If f fails, its cleanup is not called, no method runs, and the next call tries again.
//
// On a durable type f must not change the stored state, emit events or set reminders. Making an empty map or list with
// omitempty is not such a change. If f sets fields that are not stored, it runs again after an undone change has cleared
// them. Call OnActivate before the first Join, such as in an init function.
func OnActivate[S any](t *Type[S], f func(*S, Ctx) (cleanup func(), err error)) {
	if f == nil || t.activate != nil {
		t.err = errors.Join(t.err, errors.New("the function of OnActivate is nil or declared twice"))
	}
	t.activate = func(state any, c Ctx) (func(), error) { return f(state.(*S), c) }
}

// OnPresence declares a function that gets the caller of each of an entity's connections, oldest first. One without
// a caller of type U is listed as the zero U. It runs like a method without a caller, after the list has changed and
// when an entity with connections starts. Several changes may give one run, and a run may repeat the last list.
//
// A new connection waits until f has succeeded with it. After an error or a panic, f is repeated with fewer new
// connections. If it fails with one and succeeds without it, that one is refused with the error.
// For a durable type it also runs when crashes have ended all connections, so a stored "online" does not stay true.
//
// Call OnPresence before the first Join, such as in an init function.
func OnPresence[S any, U Identity](t *Type[S], f func(s *S, c Ctx, present []U) error) {
	caller := erased.TypeFor[U]()
	(*definition)(t).declarePresence(caller, f != nil, func(state any, c Ctx, callers [][]byte) error {
		present := make([]U, len(callers))
		for i, encoded := range callers {
			ok := decodeCaller(encoded, caller, &present[i])
			if !ok {
				present[i] = *new(U)
			}
		}
		return f(state.(*S), c, present)
	})
}

func (t *definition) declarePresence(caller erased.Type, hasFunction bool, f func(state any, c Ctx, callers [][]byte) error) {
	_, err := callerCodec(caller)
	if !hasFunction || t.present != nil {
		err = errors.New("the function of OnPresence is nil or declared twice")
	}
	t.present, t.err = f, errors.Join(t.err, err)
}
