package extension

// A LocalReceipt follows a message that was offered to an entity on this node. Exactly one of its methods is called,
// and must not block.
type LocalReceipt interface {
	// Handled means that the entity has handled the message.
	Handled()
	// Returned means that the entity stopped first. err is set if it failed.
	Returned(err error)
}
