// Package erasure sends the repairs of a durable type, and erases its entities.
//
// A repair replaces or deletes an entity's state without running a method. Only the entity's owner
// may write, so a repair is a message; package dispatch runs it. An erasure is a deletion that also
// removes all else that names the entity: its tasks, its delayed messages and its dead letters.
//
// # The steps of an erasure
//
//  1. It waits briefly until the entity has handled its pending messages, which would otherwise
//     create it again.
//  2. It lists the entity's tasks, and withdraws its delayed messages.
//  3. The owner deletes the state, and cancels the tasks that it knows in the same commit.
//  4. It waits until the tasks have stopped, and deletes the dead letters.
//
// Each step can be repeated. With an idempotency key, the erasure stores a result after steps 3 and
// 4, so that a repeat keeps what the entity has stored since.
//
// The package has no lock. A [Repairer] is immutable, and each erasure belongs to one goroutine.
package erasure
