// Package model checks a model of how members are removed, by visiting all its states.
//
// The model has up to four nodes and a store. It covers the verdict log, joins and restarts, fencing
// by witnesses, the downing margin from a removal or from the last answers, a store that loses its last slots, and two data centers. The tests
// show that the invariants hold with all rules, and that removing any one rule breaks an invariant in
// some scenario. Three rules are a second defense, and their scenarios also lack the first one. This
// command prints a shortest trace for each removed rule:
//
//	go test ./test/model -v -run TestEachRuleIsNecessary
//
// The rules are listed in rules_test.go, the invariants in invariants_test.go, and the scenarios in
// model_test.go. Larger scenarios need the tag full or the group long.
//
// # Assumptions
//
// There is no clock, and no step ever has to happen. That covers partitions, lost messages and a store
// that is slow or down. Evidence is arbitrary: an Up member may propose to remove any members at any
// time. A delayed request may be executed even after its sender has stopped.
//
// The model makes two assumptions about time. A holder stops relying on a lease or an acknowledgement
// before others consider it expired. A member has paused or stopped once it has lost contact with a
// living member of its view for the length of the margin.
//
// If a verdict is lost before every running member has read it, two sides can both win for a while.
// The model then checks only that no split remains once all members have finished reading and writing.
//
// # What the model leaves out
//
//   - It shares no code with the library, so it checks the design and not the implementation.
//   - It checks safety only. It does not show that a cluster recovers, or that any member survives.
//   - Each scenario limits its verdicts, crashes, delays and losses. The larger ones also omit some
//     orders of steps, and two of them fix whom the verdicts name.
//   - Lost slots are not combined with fencing, the margin or data centers. The store loses no liveness
//     lease, slots do not expire, and members never forget an entry or a removed member.
//   - There is no operator, no bootstrap and no ring. Of a graceful leave, only the resignation of a
//     witness is included.
//   - Without the log, the resolver is never wrong about an Up member. Its strategies are not included.
//   - Gossip, a join and a confirmation each take one step, so no stale message arrives later.
//   - States are compared by a 64-bit hash. A collision could hide a state, with a probability of less
//     than one in a million for each scenario.
package model
