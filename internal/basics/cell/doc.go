// Package cell has the part of a local actor that does not depend on its message type: its lock, its
// phases, its family, its pause gates and its monitor. Package actor adds the mailbox, the behavior,
// the stash and the loop in a generic Cell[M], which contains a [Core]. Go compiles generic code again
// in each package that uses it, so as much as possible is here.
//
// # Terms
//
// A cell is one actor over all its restarts. An [Incarnation] is the time from one run of its Start
// function to the next, or to its end. The typed part is the Cell[M] around a core. A managed cell was
// created by a routing package, such as shard, and has a [Monitor]. A task is work of the actor on
// another goroutine, such as a function of Ctx.Go. Package scheduler uses the words task, runner and
// parked for other things: there, a whole cell is one task.
//
// A draining cell refuses new messages, and ends once it has handled the queued ones and its tasks have
// returned. Passivation is such an end for a cell that is idle. A curtailed drain skips queued messages,
// so that the routing package can give them to the next owner.
//
// The runner of a cell is the one goroutine that may run its user's code and change its phase. A
// goroutine claims that role by setting Core.queued under the lock. It then passes the role to a worker
// of the scheduler with [Core.Enqueue], and the worker gives it up by clearing the flag. A method
// whose result is named ready has made that claim if the result is true, so its caller must pass the
// result to Enqueue after unlocking. There is one exception to this scheme: in the phase Looping, the
// flag is clear, and the loop's own goroutine is the runner.
//
// # Phases
//
// These are all the transitions. Only the runner makes them, with the methods of [Runner].
//
//	Starting                      Start has succeeded                 Running or Looping
//	Starting, Running, Looping    a failure, a stop, the loop's end   Unwinding
//	Unwinding                     cleaned up, and a restart follows   BackingOff
//	Unwinding                     cleaned up otherwise                Ended
//	BackingOff                    the delay is over                   Starting
//	BackingOff                    a stop                              Unwinding
//	Ended                         the name is free again              Announced
//
// Any goroutine can request a stop with [Core.End]. That closes the mailbox, cancels the incarnation's
// context and wakes the runner, which notices the request between two messages.
//
// # Locking
//
// Each cell has one mutex, Core.Mu, which also guards the mailbox of its typed part. A method whose
// name ends in Locked needs it, and those that only read an atomic or fixed field, such as [Core.Phase],
// may be called either way. All others must be called without it. No goroutine holds the
// mutexes of two cells, so there is no lock order. The mutex is never held during a behavior or a
// cleanup function, or while a context is cancelled.
//
// # Invariants
//
//  1. A cell has at most one runner, so the user's code never overlaps itself. Each runner takes the
//     mutex before it begins, and so sees the writes of the previous one.
//  2. A cell that has something to do has a runner, unless a pause has parked it. A goroutine that gives it
//     something to do checks this under the mutex, and so does a runner that is about to leave.
//  3. A closed mailbox never opens again, and no sender waits for room in it. An accepted message is
//     therefore handled, or given to the routing package or to the dead letters when the cell ends.
//  4. The first reason for a stop stays. Only an interruption is withdrawn, when the cell restarts.
//  5. An incarnation's cleanup functions run only after its children have ended and its tasks have
//     returned, so those can use what it owns.
package cell
