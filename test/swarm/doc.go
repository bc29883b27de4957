// Package swarm tests Troupe's features in combination, under faults, through the public API. It runs
// three or four nodes on a memory store in virtual time. TestSwarm plays a busy half minute with all
// features, and TestLifetime plays hours or days of a shop with its deployments and operators.
//
//	go run ./test/replay -seeds 200 ./test/swarm -test.run TestSwarm
//
// Under test/replay a seed also decides the order of goroutines, and shrinks some of the library's sizes
// in testdata/sizes.txt. A failure prints a short history and the command that repeats it exactly, with
// its whole log. Add -off or -on to narrow down the cause. With go test, the flags -seeds, -first and -log
// run the same plans at the usual sizes, and the order of goroutines varies.
//
// One seed in twenty of TestSwarm has ten to twelve nodes of mixed versions. With -on large, all do.
//
// Faults strike at random times, just before or after a kind of commit, or just after a control message
// of a move, a downing or a change of coordinator.
//
// Two seeds in five of TestSwarm, or all with -on long, have faults of 35 seconds to 15 minutes. These
// outlast the library's timeouts and limits of attempts, which generate_long_test.go lists. The fault
// "callbacks" makes the application's functions slow, fail, panic, wait for their contexts or hang.
// With -test.v, the totals show how many downing decisions were made and how many leases were denied.
//
// Where a guarantee has an exception for failures, a check grants it only for a failure of the right
// kind, at that time, and on a node that was involved if that is known; see history_failures_test.go.
//
// # TestSwarm
//
// Each seed turns on a random subset of the features and faults in plan_test.go, and plans up to 200
// requests. It also chooses the strategies for placement and downing, and options of the types.
//
// A request is a tree of effects. An effect is an entry in an account's log, and each edge is
// the feature that causes the next one: a call in a transaction, a message, a reminder, a timer, a
// task, a request, a run or a signal. At the end, the verifier compares the logs with the plan:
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
//     equals the open connections. Keep such bounds tight: periodic repairs hide lost wake-ups. Only
//     a backlog of jobs that advances, and a panicking message after an outage, get up to six minutes.
//   - No entity restarts in a run without failures, whatever the options of its type.
//   - A call that is refused under overload never runs.
//   - No lock, permit, message, reminder, task, stream, wait, uncalled cleanup or goroutine is left.
//   - Nothing waits for a mutex that is held across a call of the store, since every call takes time.
//
// Beside those requests, every node sends sequences of numbered messages, most densely when a fault
// begins or a shard moves. Trips are runs that log each of their steps. These checks cover the
// guarantees that docs/reference/guarantees.md lists:
//
//   - An entity and the singleton have one instance, and one side of a partition survives. Every
//     node keeps calling them during faults. Only a node that is dead, frozen or paused at that moment may
//     still have an instance that was replaced, and a paused one must not give it new messages. So may a node
//     that has lost its ring lease, once the lease's margin has passed and while a callback misbehaves.
//   - The database accepts no write of a former owner once a new one has read the entity.
//   - A plain message is first handled in the order sent. It is
//     lost only if that is reported or its sender fails, and a graceful move never repeats it.
//   - What OutcomeOf, a gateway's status and UndoOutcome report agrees with the entity's log.
//   - A second cluster forms only beside members that have lost both their links and the store.
//     Only the views of those members may lack its changes.
//   - A node is downed only after a link or a process has failed. While the store answers, no member
//     stays unreachable for more than a minute.
//   - At the moment of a reply, a message or an after-commit effect, the database has the change.
//   - Duplicates take effect once and get the first reply, whether they race it or come late. An
//     HTTP key is the same in quotes, and belongs to its caller. A key that was rejected stays rejected.
//   - Durable messages keep their order across nodes, temporary errors and a bulk retry. Nothing
//     runs before it is due, and a reminder follows the messages that were stored before then, unless
//     those have been failing for long.
//     A message is taken for poison only if three hosts of its entity have failed while it waited.
//     One that always panics gets its ten attempts, and one that meets an outage is never given up.
//   - A projection skips no event, although its handler fails or panics in the middle of batches.
//   - A task that uses up its attempts gives one error, or one dead letter if no method awaits it.
//   - Requests between entities are applied once and in order, and each is answered once.
//   - A step has one key and one result, and is not executed once that is stored. Signals keep
//     their order, and one that precedes a timeout wins.
//   - Compensations run once, to their end and in reverse order, also across a stall. A success runs
//     only those of Finally, and a termination none.
//   - Exactly those attempts of SQL steps have committed whose results the run has got.
//   - A transaction's messages and overlapping calls keep their order, and a participant finds its
//     caller's changes in an index.
//
// # TestLifetime
//
// Each seed turns on a random subset of the lists in lifetime_test.go, and plays a few episodes. Callers
// retry by OutcomeOf and repeat their keys, also from a call-only node. Operators use the management API
// to restart runs, retry dead letters, erase people and edit states, and they race each other. Releases
// have bugs, rename steps, and change types, indexes and encryption. A pause stops all nodes for up to
// 26 hours, and may restore a backup. After each episode it checks the following:
//
//   - The bank has each charge once, or as often as confirmed previews have announced. A compensated
//     order is refunded, apart from steps that a restore has erased and the run has not reached again.
//     A compensation that the run has registered again must run. Nothing is shipped without a reservation.
//   - An erased person leaves nothing, and one who has returned loses nothing.
//   - All stored work ends without new traffic, unless the simulation blocks it, as with a bad release.
//   - /why names the type of all blocked work, and is not empty while other work waits for a minute.
//   - A change that CheckSchema accepts keeps the data. Indexes and read models equal the states.
//   - OutcomeOf agrees with what has happened, and a call-only node's messages keep their order without
//     a gap, also after their sends have timed out.
//
// # Testing the simulations
//
// "make swarm-cover" lists the blocks of code that no seed reaches. This command plants known faults in
// the library, one at a time:
//
//	go test -tags full ./test/swarm -run TestMutants -mutants -v -timeout 3h
//
// # What they do not check
//
// They have no clock skew, real store, outbox, WebSockets, second data center or other release
// of Troupe, and say nothing about fairness or speed. Hours pass only while all nodes are down, so no fault
// outlasts the limits of an hour or a day, such as the time for which a message waits in an outage.
//
// A freeze stops a node's links, membership loop, store calls
// and methods, but not its timers. A failover loses the answers in flight, but no commit. A missing
// reset of a connection is noticed only if pushes were lost. The database of SQL steps never fails.
// Functions that must be pure, such as those of indexes, events and workflows, can be slow or hang,
// but never fail. A codec can fail, but is never slow.
//
// Timers, an entity's plain sends, needless restarts and the latency of calls are checked strictly only
// in seeds without failures.
package swarm
