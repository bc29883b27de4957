package driver

// Capabilities are the optional behaviors of a [Journal]. The zero value promises none of them, and is correct for a store
// that deletes each result when its TTL has passed. A wrapper returns those of its store, without any that it breaks.
type Capabilities struct {
	// ChecksNew means that the store checks [Write.NewAt], so that an owner may write a new entity without loading it.
	ChecksNew bool

	// ListsKeys means that the store may answer [Query.ListKeys].
	ListsKeys bool

	// KeepsKeys means that the result of an idempotency key is not deleted while a message or a dead letter of its entity
	// has that key. The message is then recognized as a repeat however long it waits. Because a result can outlast its TTL,
	// the store also sets [Result.Expiry] and honors [Result.Renews], so that an expired key can be used again.
	//
	// Such a result's Key is "key:" or "fpr:", followed by the store.EntityKey of [Message.Key]. Before that is applied,
	// the message's key may lose its HTTP quoting, and may get a prefix such as "run 7/". A store may keep more,
	// for example all results of an entity that has any message or dead letter with a key.
	KeepsKeys bool

	// KeepsTraces is the alternative to KeepsKeys for a database that expires rows by the clock. The store keeps a trace of
	// each result of an idempotency key for as long as a stored message may need it, and answers [ResultQuery.TraceAt]. A trace
	// is the part of a result that identifies its command, without the reply. Of the results of one such key, reads return the
	// one that was written last. The format of a trace is internal, so only the Cassandra store and its wrappers set this.
	KeepsTraces bool
}
