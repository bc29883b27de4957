// Package streamhost stores the chunks that a task or a workflow's step writes, and reads them
// back. Package stream has the rules, and this one runs them in an entity.
//
// # Terms
//
//   - A [Kind] is a declaration: a name, and the type of its chunks.
//   - The owner is the task or the run that writes. Each has its own stream of each kind.
//   - A stream is an event-sourced entity of a built-in type. An event is a batch of chunks, or a
//     control message from the owner, which opens, resets or ends the stream.
//   - A cursor is the sequence number of an event, followed by the index of a chunk in it.
//
// The chunks are only in the events, so the state stays small. A reader watches the entity's head,
// and reads the events from the store, so it does not hold up the writer.
//
// The package has no mutex. A stream's state belongs to its entity, and a reader to its goroutine.
package streamhost
