package actor

import "github.com/troupe-go/troupe/internal/basics/extension"

// Leftover is a message that an ended cell has not handled, and the receipt that it came with, nil if none.
type Leftover[M any] struct {
	Message M
	Receipt extension.Receipt
}

// DeliverWith is [Cell.Deliver] with a receipt. After an error nobody calls it.
func (c *Cell[M]) DeliverWith(m M, r extension.Receipt) error {
	if c.kind.roundtrip != nil {
		var err error
		if m, err = c.roundtrip(m); err != nil {
			return err
		}
	}
	c.mu.Lock()
	return c.acceptLocked(m, r)
}

// Receipt is what the message in hand came with, nil if it has none or there is no message in hand. It belongs to the
// actor, like most methods of its Ctx.
func (c *Cell[M]) Receipt() extension.Receipt {
	switch s := c.at; {
	case s == nil:
		return nil
	case s.isStashed(): // it is the last in the stash, unless that was let go since
		c.mu.Lock() // for Evict
		defer c.mu.Unlock()
		if len(c.own.stash) == 0 {
			return nil
		}
		return c.own.stash[len(c.own.stash)-1].with
	default:
		return s.with
	}
}

// done lets go of the message in hand, if there is one.
func (c *Cell[M]) done() {
	s := c.at
	c.at = nil
	if s == nil || s.with == nil {
		return
	}
	r := s.with
	s.with = nil
	r.Handled()
}
