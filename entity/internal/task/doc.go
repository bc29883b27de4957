// Package task runs an entity's slow or outside work in the background, and returns its result to
// that entity.
//
// # Terms
//
//   - A [Kind] is a declaration: a name, the types of the argument and the result, and a policy for
//     retries.
//   - A task is one piece of such work. The entity that starts it is its caller.
//   - Each task has an entity of a built-in type, which stores its progress. Its methods are short.
//   - An executor does the work of one kind on one node, outside any entity. Each run of the
//     function is an attempt.
//   - A claim names the executor that is making an attempt. The task's entity accepts a report only
//     under the current claim, so at most one result is sent even if two attempts overlap.
//   - A permit is the leave of a limit to make an attempt.
//
// # The states of a task
//
//	ready    ->  running, when an executor with a free slot, and with a permit if it needs one, claims it
//	running  ->  ended, with a result or a final error
//	running  ->  waiting, after a failure that is retried, or after repeated crashes
//	running  ->  ready, if the attempt was interrupted
//	running  ->  running under a new claim, if its node was lost
//	waiting  ->  ready, when its reminder is due
//	any      ->  ended, at a cancellation
//
// A ready or running task has a marker, which is a reminder that is never due. By it, the node that
// hosts the task finds it after a move or a crash. A task ends in one commit, which deletes its
// entity and sends the result.
//
// Usually a task never reaches these states. If its caller's node has a free slot, that makes the
// first attempt at once, and a quick success needs no entity; see local.go.
//
// # Locking
//
// A task's state belongs to its entity. An executor has two mutexes, one for its cancellations and
// one for its local attempts, and never holds both.
package task
