// Package report keeps what a node knows for operators, and gathers that from all members.
//
// A [Report] is one node's description of itself. An [Overview] merges the reports of all members. A
// wait is something that a node or an entity waits for, and a [Problem] is a wait with the nodes that
// report it. The activity is the work of the last hour. The timeline lists changes of the membership,
// incidents, which are problems with a start and an end, and actions, which are operators' changes.
//
// Each node with a management handler has one [Service], with these parts:
//
//	reporter      the actor that answers the requests of all members, its own node included
//	gatherer      builds the overview, and shares it among concurrent clients
//	activity      gathers the activity, and keeps that of members that have left
//	timeline      the latest events and incidents, and the members that are lost
//	crashLog      the times of recent crashes
//	auditLog      the actions, which it also saves to the store
//	failureCount  the failed runs of the last day, by cause
//	Retired       the workflows that are joined only for their stored runs
//
// # Locks
//
// timeline, crashLog, auditLog, [Retired] and each sharedRead have one mutex for their own fields, and
// none of those is held while another is taken. Only that of Retired is held during a slow call. The
// gatherer's lock is a channel, so that a client can stop waiting for it. It is held for a whole round of
// reports, during which the mutexes are taken. The reporter never takes it, so members can gather from
// each other at the same time.
//
// # Invariants
//
//   - The reporter reads only memory, except to join a retired workflow. So the overview works while the store is down.
//   - A request to a member ends within [Timeout]. A member that does not answer is named, and does not fail the response.
//   - Every list that grows with events is bounded, and drops its oldest entries.
//   - The timeline and the audit log name no entity, so they keep nothing of an erased one.
//   - Texts are kept whole here. The handler that writes a response hides what its client may not see.
package report
