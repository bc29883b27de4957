// Package execution does the I/O for a run that is executing.
//
// An execution is one goroutine with a loop. It advances the function, asks for a plan, commits the
// events through the run's entity, and only then starts the steps that follow. It ends when the run
// finishes, stalls or has only something to wait for, or when it loses its claim.
//
// That goroutine owns the function and the copy of the history. The attempts of steps run beside
// it, and send their results over a channel. An execution may be lost at any point: the next one
// replays the log, and repeats the unstored steps with the same idempotency keys.
//
// # Design decisions
//
//   - An execution stays in memory for waits under a second, because each suspension costs a
//     replay.
//   - The execution takes a signal, not the entity, so a wait that a deployment has removed cannot
//     take one.
//   - After a skip, a cancellation waits for the replay to catch up. A step that a deployment has
//     added before a stored compensation would otherwise end the function before it registers that
//     compensation.
//   - A timer fires only once the execution has all events up to its due time. If a message could
//     compete with it, the execution also reads the run's inbox. That is how a timeout and the
//     run's end share one commit.
//   - An execution begins only on its entity's node, so the entity can compare the run's version
//     with the code that would execute it.
//   - While other runs queue for a Parallel slot, a long run gives up its slot from time to time,
//     but never while one of its steps is running. To find a run that crashes its process, a node
//     limits how many repeatedly interrupted runs it executes at once, so healthy runs may be
//     delayed too.
//   - A call's result shares a commit with what the run does next. The entity passes the result to
//     a local execution, which treats it like a step's, and delays its own commit by up to 5 ms. No
//     step begins before that commit.
//   - Continue returns only an error, because Go cannot infer the function's result type.
package execution
