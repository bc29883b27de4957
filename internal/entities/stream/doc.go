// Package stream has the stored form of a stream, and the writer of one attempt.
//
// A stream is an event-sourced entity beside that of its owner, a run or a task. The owner knows which
// attempt is the current one, and sends each [Control] as a durable message with its own commit, so they
// arrive in order. Attempts append directly, with the token that the owner has given them.
//
// # Lifetime and cost
//
//   - A task's stream outlives its task by an hour. A task is deleted in the commit that sends its
//     result, so no reader could otherwise finish.
//   - A stream costs two commits before an attempt's first chunk, and one after its last. Void
//     chunks count towards the size limit. A crash during a deletion may count up to one drop
//     twice, which raises the limit by that much.
package stream
