// Package watch has both ends of a watch, which yields a view's result whenever an entity has
// changed.
//
// A watch is a series of long polls. A reader has a cursor, which is the last sequence number that
// it has seen. Its node sends the cursor to the entity. If the entity has another sequence number,
// it answers with the view's result. Otherwise its node keeps the request, and answers it without
// data once the entity changes or some time has passed. The reader's node then asks again.
//
// Only the reader has state that matters, so a lost request, a move or a crash costs no more than a
// repeat.
//
//   - [Polls] is the readers' side, for one type on one node.
//   - [Waiters] is the entities' side, likewise.
//
// Each has one mutex for its maps, and sends no message while it holds that.
package watch
