package entity

import "github.com/troupe-go/troupe/entity/internal/spec"

// KeepOnMove makes the state of an [InMemory] entity follow it to another node, when its shard is rebalanced or its
// node leaves. A crash, a panic or a passivation still loses it. Timers move only with [KeepTimers].
//
// The state must be encodable, and fit troupe.Config.MaxFrame. Between versions of the program it can change as a
// stored state can, also with [StateName] and [Upcast].
func KeepOnMove() Option { return func(o *settings) { o.KeepOnMove = true } }

// KeepTimers is [KeepOnMove] for a type whose timers and tickers follow too. Each keeps its argument, its caller and
// the time that it had left, so the move delays it. [OnActivate] runs afterwards, and can replace or cancel them.
func KeepTimers() Option { return func(o *settings) { o.KeepOnMove, o.KeepTimers = true, true } }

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
	(*definition)(t).onActivate(f != nil, func(state any, call *spec.Handle) (func(), error) { return f(state.(*S), Ctx{call}) })
}

//go:noinline
func (t *definition) onActivate(hasFunction bool, f func(any, *spec.Handle) (func(), error)) {
	revealType(t).OnActivate(hasFunction, f)
}
