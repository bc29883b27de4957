// Package limit decides which waiting work gets the permits of one limit.
//
// An [Arbiter] has the queue, and its clients report their changes to it. Only its [Record] is stored.
// A new Arbiter grants nothing until each recorded client has reported its permits or has ended.
//
// It is pure. Times are Unix nanoseconds.
//
// # Design decisions
//
//   - A node has one report in flight for each kind of work, so the entity's load grows with
//     batches and not with attempts.
//   - Under a rate the grants are what is scarce, so there keys take turns until one permit or slot
//     is left.
//   - A permit or a slot can be idle for about twice as long as the attempts that keep the other
//     busy.
//   - A waiting run acts without a slot. Up to eight such executions run beside those of Parallel.
//     One that reaches a step queues for a slot.
//   - The arbiter grants a limit's permits. A new one reads the overrides straight from the store,
//     because a call to their entity would wait while the shard is handed off.
//   - The times of a KeyRate are not stored. That would cost a row for each key, and a commit for
//     each grant. A new arbiter lets each key wait one interval from the moment when all nodes have
//     reported, after which no earlier arbiter can grant. So an interval is at most a minute, and
//     the entity is never passivated.
package limit
