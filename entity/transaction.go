package entity

import "github.com/troupe-go/troupe/entity/internal/spec"

// Transaction is [Method] for an operation that changes several entities atomically. The methods and views that f
// calls with its Ctx, on entities of any durable type and at any depth, take effect together with f or not at all.
// No other call sees a part of it.
//
// Each entity is locked from its first call until the commit, so keep f short; see also [ViewOp.Optimistic]. f may run several times, and one
// execution counts: do other work in [Ctx.AfterCommit], a message or a task. An execution has at most 100 entities,
// 4 MiB of writes and 5 s.
//
// Calls from several goroutines of f run at once, with the same result as if they had run in the order in which they were made.
//
// Give a transaction a name that no method has had, because older code would run that method without atomicity.
func Transaction[S, A, R any](t *Type[S], name string, f func(*S, Ctx, A) (R, error)) Op[S, A, R] {
	op := declare(t, name, false, f)
	(*definition)(t).markTransaction(name)
	return op
}

//go:noinline
func (t *definition) markTransaction(name string) {
	if m := revealType(t).Methods[name]; m != nil {
		m.MarkTransaction()
	}
}

// StrictFind makes [Index.Find] on the type's indexes fail in a transaction whose commit cannot check
// what it has read, as on Cassandra. The error matches [ErrTemporary]. On such a store, Join refuses
// a type that has an index and neither this option nor [UncheckedFind]. Choose StrictFind if no
// transaction queries the type's indexes. Neither option affects Find outside a transaction.
func StrictFind() Option { return func(o *settings) { o.Find = spec.FindStrict } }

// UncheckedFind is the opposite of [StrictFind]: where the commit cannot check what [Index.Find] has
// read, a transaction reads unchecked. Two transactions can then both find a room free, and both book it.
func UncheckedFind() Option { return func(o *settings) { o.Find = spec.FindUnchecked } }
