package extension

// A Receipt goes with one message through its cell, for packages that must know what became of it. It costs nothing
// to messages that have none.
type Receipt interface {
	// Handled is called on the actor, once, when nobody needs the message any more: its behavior has returned, with whatever
	// result, or its Loop has asked for the next one. What is stashed is handled when it was unstashed and handled. Messages
	// that an ending cell hands to its owner (see actor.CellConfig.Ended) are not handled; their receipts go with them.
	Handled()
}

// A LocalReceipt follows a message that was offered to an entity on this node. Exactly one of its methods is called,
// and must not block.
type LocalReceipt interface {
	Receipt
	// Returned means that the entity stopped first. err is set if it failed.
	Returned(err error)
}
