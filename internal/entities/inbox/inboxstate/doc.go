// Package inboxstate decides what happens next to the inbox of one entity. It reads no clock, draws
// no random number and makes no request. Package inbox supplies those, and carries the decisions out.
//
// An inbox has three kinds of messages. An immediate message has no due time. A delayed message has
// one, and so does a reminder, which also has a name. While an immediate or delayed message is being
// retried, it blocks those behind it, which keeps their order. A failing reminder is moved to a later
// time, and blocks nothing.
//
// The inbox is delivered in rounds. A round reads one page of due messages, passes them to the
// entity, waits for the results, and stores the failures. These are the decisions, in their order:
//
//   - [Machine.Next] decides when a round starts.
//   - [History.Plan] decides which messages of the page it delivers.
//   - [History.PlanLate] picks a message to deliver alone, if that may have crashed earlier hosts.
//   - [Decide], which [History.Fail] calls, decides what becomes of a message that has failed.
//   - [Machine.Finish] takes the round's [Outcome].
//
// A Machine exists only in memory, and is lost when its entity moves or its node ends. That can
// delay a message or give it more attempts, but cannot lose it or repeat its effect, because the
// commit that handles a message also deletes it. What the next host must know is in the message's
// [note.Note].
//
// Times of type int64 are Unix microseconds, as in package store.
package inboxstate
