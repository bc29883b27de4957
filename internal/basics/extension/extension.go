// Package extension has what Troupe's public packages share without exporting it: the context keys of a call, the
// contract of an actor's mailbox, and the [Bridge] to a package's internal operations.
package extension

// A Bridge gives Troupe's other packages the methods of T, an unexported empty struct. A public type embeds it through
// an unexported alias, which adds nothing to its API or its size.
type Bridge[T ~struct{}] struct{}

func (Bridge[T]) leadsTo(T) {}

// Open returns the T of a type that embeds a [Bridge]. The compiler infers it, so the argument may be a nil pointer.
func Open[T ~struct{}](interface{ leadsTo(T) }) T { return T{} }
