// Package inbox moves durable messages from senders to the store, and from the store to entities.
// Packages deliver and persist are its typed ends.
//
// The store is the only queue. Wake-ups, timers and the periodic scan are hints that make an
// entity's owner read it, so any of them may be lost or repeated. A message takes effect once
// because the commit that handles it also deletes it, and is refused if it is already gone.
//
// This package does the I/O. Package inboxstate decides what happens next to an inbox, so read that
// first. Package note encodes what a message stores about its attempts.
//
// # The path of a message
//
//  1. A [Queue] stores it with the next batch, and wakes the entity's owner (queue.go, link.go). If
//     that wake-up is lost, the scan finds the message (scanner.go).
//  2. The owner's dispatcher steps the inbox's state machine, which starts a round on a worker
//     (dispatcher.go, workers.go).
//  3. The round reads a page of the inbox, and puts each message into the entity's mailbox as a
//     [Delivery] (round.go, pages.go).
//  4. The entity acknowledges the message in its commit, or reports an error (delivery.go). After
//     an error, the round stores a retry or a dead letter (failure.go).
//
// # Shortcuts
//
// Each of these saves requests, and falls back to the path above whenever it is in doubt.
//
//   - An ask to an empty inbox on the same node is stored only if it must wait (direct.go).
//   - The first message of an inbox travels with its wake-up, which saves the read (handover.go).
//   - A sender can do a message's work itself, and then delete the message (see [Hold]).
//   - One node scans the timed messages for all (shared_scan.go).
//
// # Design decisions
//
//   - A durable ask from the entity's own node is delivered without a row if a read that began
//     after it finds the inbox empty. Either the entity claims it for its commit, or the caller
//     withdraws it and stores it, after 20 ms or a failure. A handler that is running by then
//     acknowledges the new row. The read could be a condition of the commit, but a refusal restarts
//     the entity. An ask from another node is always stored, because its caller can outlive the
//     owner.
//   - If a read finds several sends each for eight or more entities, and no ask or long backlog,
//     the next one waits 10 ms. Reads and commits then serve more messages each.
//   - Rows name an entity, not a shard, so an outbox needs no knowledge of the recipient's
//     sharding.
//   - The job stored_work takes an unchanged executable for unchanged code, even if its image has
//     lost a time zone; such a problem is then reported when its message is due.
package inbox
