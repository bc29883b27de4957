package actor

// Stash sets the current message aside until Unstash. It is idempotent, and returns ErrStashFull or
// ErrNoMessage if it cannot. After a restart, stashed messages precede the mailbox.
func (c *Ctx[M]) Stash() error { return c.base.cell().stash() }

func (c *Cell[M]) stash() error {
	if c.at == nil {
		return ErrNoMessage
	}
	o := c.owned()
	if c.at.isStashed() {
		return nil
	}
	c.mu.Lock() // for Evict
	defer c.mu.Unlock()
	if len(o.stash) >= c.kind.stash {
		return ErrStashFull
	}
	o.stash = append(o.stash, *c.at)
	c.at.with = stashed{}
	return nil
}

// stashed takes the place of the receipt of the message in hand, which has gone to the stash.
type stashed struct{}

func (stashed) Handled() {}

// Unstash puts all stashed messages, in order, in front of the mailbox.
func (c *Ctx[M]) Unstash() { c.base.cell().unstash() }

func (c *Cell[M]) unstash() {
	if c.own == nil {
		return
	}
	c.mu.Lock() // for Evict
	defer c.mu.Unlock()
	if len(c.own.stash) == 0 {
		return
	}
	stash := c.own.stash
	c.own.stash = nil
	if b := c.skipped(); b != nil {
		b.slots = append(stash, b.slots...)
		return
	}
	c.hand = &chunk[M]{next: c.hand, w: int32(len(stash)), slots: stash}
}
