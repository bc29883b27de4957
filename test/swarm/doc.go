// Package swarm tests Troupe's features in combination, under faults, through the public API. It runs
// three or four nodes on a memory store in virtual time.
//
//	go test ./test/swarm -seeds 50 -first 100
//
// Each seed turns on a random subset of the features and faults in plan_test.go, and plans up to 200
// requests. A request is a tree of effects. An effect is an entry in an account's log, and each edge is
// the feature that causes the next one: a call in a transaction, a message, a reminder, a timer, a
// task, a request, a run or a signal. At the end, the verifier compares the logs with the plan.
//
// A seed fixes the plan but not the order of goroutines, so the command that a failure prints makes
// ten attempts. Add -log to see what happened, and -off or -on to narrow down the cause.
//
// # What it checks
//
//   - Each effect is applied once or never, as follows from its parent, its caller's outcome, a dead
//     letter, a cancellation, or its run's status and compensations.
//   - Messages are handled in the order sent, all commits fit one serial order that respects real
//     time, and pushes have no gaps between resets.
//   - Every reply, view, cached view, watch, push, index entry and projected event is in the final log,
//     and is no older than promised.
//   - Balances sum to zero, unique keys have one owner, and indexes equal the states.
//   - No limit is exceeded, nothing expires early, a stream equals its step's result, each scheduled
//     time runs once, and graceful moves keep the state of KeepOnMove.
//   - Without new traffic, all work ends within two minutes of the cluster's recovery, and presence
//     equals the open connections. Keep such bounds tight: periodic repairs hide lost wake-ups.
//   - No entity restarts in a run without failures, whatever the options of its type.
//   - A call that is refused under overload never runs.
//   - No lock, permit, message, reminder, task, stream, wait, uncalled cleanup or goroutine is left.
//   - Nothing waits for a mutex that is held across a call of the store, since every call takes time.
//
// # What it does not check
//
// It has no clock skew, real database, SQL steps, outbox, HTTP, restore or other release of Troupe, and
// says nothing about fairness or scale. A freeze stops a node's links, membership loop, store calls
// and methods, but not its timers. A failover loses the answers in flight, but no commit. A missing
// reset of a connection is noticed only if pushes were lost.
package swarm
