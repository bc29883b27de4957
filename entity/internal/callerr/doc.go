// Package callerr has the errors of calls to entities, and decides what each means for the caller.
//
// # Terms
//
//   - The outcome of an error says whether the call has had an effect; see [Outcome].
//   - A sentinel is a constant or registered error. It keeps its identity between nodes, whereas
//     any other error keeps only its text.
//   - An unresolved error cannot be a method's final answer, so it is never stored as the result of
//     an idempotency key. A timeout is one.
//   - A fault is an error that shows a bug of the application, and no mistake of its caller.
//
// The text of each constant is its identity on the wire, and must not change. The package has no
// state.
package callerr
