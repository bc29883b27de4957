package entity

import "context"

// A Target says which entities a call reaches. It is usually their declaration, a *[Type], whose
// node is taken from the context of the call. Every context that Troupe supplies carries its node,
// and so does the one that [Join] returns. With any other context, the call fails with [ErrNotJoined].
//
// A *[Client] is a Target that works with every context, and can have a timeout of its own.
type Target[S any] interface {
	From(context.Context) *Client[S]
}

// From returns c, which makes a Client a [Target].
func (c *Client[S]) From(context.Context) *Client[S] { return c }

// clientOf returns nil for a nil Target, so that the call fails as it does with a nil client.
func clientOf[S any](ctx context.Context, to Target[S]) *client {
	if to == nil {
		return nil
	}
	return (*client)(to.From(ctx))
}
