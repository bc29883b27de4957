// Package scheduler runs many small tasks on few goroutines. The tasks are actors that have something
// to do, but this package knows them only as a [Runner].
//
// # Terms
//
// A turn is one call of Runner.Run. A task is queued from [Scheduler.Ready] until its turn begins. A
// worker is a goroutine that gives turns to tasks, one after another. It is in one of three states:
//
//	running    it is in a task's turn, which may block for any length of time
//	searching  it holds no task, and is looking into the run queues
//	parked     it waits to be woken as the next searching worker
//
// # Invariants
//
//  1. A task is queued or running at most once. Its owner must ensure that, by calling Ready only for
//     a task that is neither. The turns of one task therefore never overlap.
//  2. While any task is queued, one worker is searching, or is about to. A task that blocks therefore
//     delays no other, and no timer has to detect it. Go's scheduler keeps a spinning thread by the
//     same rule. The exception is a [Helper], which runs tasks in that worker's place, and has a timer.
//  3. No task gets more than two turns while another waits, apart from the new children that
//     runQueue describes.
//
// # Locking
//
// There is no lock that all tasks share. Each run queue is locked by a compare-and-swap of its state,
// and a goroutine that finds it locked uses another one. The pool's mutex is taken only when a worker
// starts or ends. No lock is held during a turn.
package scheduler
