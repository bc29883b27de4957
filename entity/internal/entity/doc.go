// Package entity has the message that every entity receives, and the envelopes in which Troupe's
// own features use it. The other parts import it under the name message.
//
// It has the name of its public parent because Go prints a type with the name of its package. Logs
// and the dashboard therefore say entity.Message, which is the name that applications know. But the
// name of a generic type shows the full path of each type argument, and enters stored schemas. So a
// type that applications store, such as ConnectionID, is declared in the public package.
//
// # Terms
//
//   - A call is a message whose sender waits for the reply. A one-way message has no reply.
//   - A stored message goes through the inbox, which is a queue in the database. A plain message
//     goes straight to the entity's mailbox.
//   - A reserved method is a name that begins with "troupe.", and that Troupe handles itself.
//   - An envelope is the argument of a reserved method. It often wraps an application's value.
//   - A request is a stored call whose result returns to its sender as another stored message. A
//     task is started by a request.
//
// Messages and envelopes are stored, and travel between nodes of different releases. Their field
// names, CBOR keys and method names must not change.
//
// The package has no lock. All types are values, except for a [Timer], which belongs to one actor,
// and a [Probe], which belongs to the goroutine that borrows an entity.
package entity
