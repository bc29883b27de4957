package driver

import "context"

// A Relay is a store that can carry the links between nodes; see transport.Relay. PostgreSQL and the memory store are relays.
type Relay interface {
	// Exchange adds each chunk of out to the mailbox that its key names, and returns the next chunks of the
	// caller's mailbox in the order in which they were added. A mailbox has one reader.
	//
	// The cursor is empty at first, and afterwards the one that the last successful call has returned. It
	// confirms the chunks of that call, which are deleted. After an error, out may or may not have been added.
	//
	// Chunks need not be durable. Any may be lost or repeated when the database fails, and those older than a
	// minute are deleted.
	Exchange(ctx context.Context, mailbox, cursor string, out map[string][]byte) (in [][]byte, next string, err error)
}
