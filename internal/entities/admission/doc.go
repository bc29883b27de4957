// Package admission keeps an entity type useful when it gets more work than it can do. It applies
// the decisions of package overload to mailboxes, to the queue before the store, and to memory; see
// "Overload control" in docs/design/commits.md.
//
// The engine asks a [Controller] before it loads an entity and before it admits a command. Both happen on the entity's
// own goroutine, before the message has had any effect. That is why a refusal can promise that a call was not handled.
//
// # Design decisions
//
//   - The sender of a remote call cancels it even while it runs, and its owner judges it 250 ms
//     after the reply. Without that, the owner would take a call whose HTTP client has gone for a
//     useful one.
//   - While runs are late, the owner admits fewer runs than finish. Afterwards the rate rises,
//     slowly at first, because the callers that have waited would otherwise cause the next backlog.
//   - The sender marks a start that may be refused, since only the sender knows whether a step
//     makes it. The sender also does the waiting, so the run's mailbox stays free. The first
//     refusal for an ID costs a read, which tells a new run from a repeat.
//   - A batch that times out is written again in parts, so a slow database could spend most of its
//     time on repeats. If all parts succeed, later batches therefore get a longer timeout until one
//     is quick again.
//   - If a type has a method with Creates, an idle entity that still does not exist five seconds
//     after its load is passivated, so that calls to unknown IDs take memory only briefly. A timer,
//     a connection, or a setting that keeps the entity in memory prevents that.
//   - A member's sends do not wait for the store, so they can use the whole limit. If no waiting
//     work has been admitted since the last batch, the queue admits a quarter of the limit or of
//     that batch's writes, whichever is more.
package admission
