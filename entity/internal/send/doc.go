// Package send is the client of an entity type. It turns an encoded call into a message, chooses
// its route, and completes its error.
//
// # Routes
//
// [Client.CallMessage] chooses the route of a call, whose sender waits for the result:
//
//  1. With Op.CallDurable, it goes through the inbox, which is a queue in the database.
//  2. From a method that is a transaction, it joins that transaction.
//  3. A view of a client with a maximum age is read through the node's cache.
//  4. Any other call is an ask of the entity's actor. A [Draft] makes that cheaper across nodes.
//
// [Client.Tell] chooses that of a one-way message:
//
//  1. On a node that only calls, it is an ask whose result is dropped.
//  2. From a durable entity's method to a durable entity, it is stored in that method's commit.
//  3. From any other method, it leaves once that has succeeded.
//  4. Any other message is queued at once.
//
// [Client.SendDurable] has no such choice. It always stores the message.
//
// # Nested calls
//
// A nested call is one that a method, a task or a workflow's step makes. A crash can repeat those,
// so a nested call that can change its entity must have an idempotency key of its own, or be part
// of a transaction. The file keys.go has these rules. A nested call also waits for the earlier
// commits of the calling entity, so that it reveals no state that may still be lost.
//
// # Locking
//
// The package has no lock, and a [Client] is immutable. A nil *Client stands for a type that is not
// joined, and its calls fail with ErrNotJoined.
package send
