// Package driver is the contract between Troupe and its stores, for those who write or wrap one.
// Applications need only package store. Unlike that package, this one may change in any release.
//
// # Writing or wrapping a store
//
// A store implements all of store.Store, or embeds a built-in one. Troupe finds the optional interfaces
// by a type assertion, so a wrapper must pass on those that its underlying store has: [Arbiter],
// [BacklogCounter], [Confirmer], [Cutter], [Diagnoser], [FeedLocator], [InboxChecker], [Isolator],
// [Relay], [Vacuumed] and [Witness]. The Check functions validate arguments, and package storetest has
// the conformance suite.
//
// # Time
//
// Only the database's clock decides expiry. Drivers return remaining durations, which nodes
// count on the monotonic clock from when the request was sent. Wall clocks are never
// compared.
//
// # Fencing
//
// An [Epoch] is a fencing token. The database keeps the highest one of each shard and refuses, in
// the writing transaction, any write with an older one. A key's store.Revision protects against
// duplicate or late writes of the same owner.
//
// # Outcomes
//
// A nil error means that the call has taken effect, and a refusal that it has not; see [Refused].
// Any other error is a store.ErrUnknown: the call may have taken effect, or still may. All methods
// but RaiseTerm are idempotent. They are safe for concurrent use and return soon after their context ends.
//
// Package store exports the errors, and the types that appear here as storebase.Token and
// storebase.Revision.
package driver
