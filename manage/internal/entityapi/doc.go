// Package entityapi has the management API's handlers for entities: their stored states, calls,
// messages, reminders, dead letters and indexes, and what one entity waits for.
//
// An entity's inventory is all that the store has of it beside its history: reminders, pending
// messages, open tasks and dead letters. A repair replaces, patches or erases a state. An account is what
// one node says about an entity.
//
// The package has no state and no lock. The router has checked each request's access before a handler runs.
//
// Invariants:
//   - A read sends the entity no message, so it also works for one that is stuck. Only the host of a
//     running run is asked, and only for what the store lacks.
//   - A repair goes through the entity's owner, so it cannot race with the entity's own writes.
//   - A client without the token sees no state, no argument and no idempotency key, not even in an error's text.
//   - A route that erases or selects many things refuses the parameters that it does not know.
package entityapi
