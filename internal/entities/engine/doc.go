// Package engine takes the commands of durable entities to their commits. Packages persist and
// entity are its typed shells; see "One engine" in docs/design/commits.md. Start with
// [Entity.Handle].
//
// # Design decisions
//
//   - An event-sourced entity undoes a command from a checkpoint. For that, its state is copied
//     through its codec only if it has snapshots and no pointers, and the copy equals it. Otherwise
//     the entity keeps the records that its first undo reads, up to 4 MiB.
//   - The engine knows nothing of locks. Readers can share one, because a branch without changes
//     needs no outcome. A lock can end before its commit, because applying a change and releasing
//     its output are separate steps.
//   - A new run or task is not loaded. Its first commit checks that it has no rows and that no
//     purge has raised the floor of its sequence numbers. The entity waits for that commit, so
//     nothing sees the presumed state. After a refusal it loads and runs the command again. A
//     refusal costs its batch a second request, so the next 16 entities are loaded.
//   - Transactions that write one shard's fenced state run one after the other, although concurrent
//     Put calls share one. A deletion makes a concurrent creation in the same shard conflict once.
package engine
