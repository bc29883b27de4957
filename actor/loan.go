package actor

func (v cellView[M]) Borrow(probe any) {
	c := v.cell
	c.mu.Lock()
	idle := c.phase == running && c.idleLocked()
	c.queued = c.queued || idle
	c.mu.Unlock()
	if !idle {
		return
	}
	borrowed := false
	if c.heldBy() == nil {
		c.owner.saw(c.sys)
		refusal := c.behavior(c.ctx, probe.(M))
		borrowed = refusal == nil
	}
	if !borrowed {
		v.GiveBack(nil)
	}
}

func (v cellView[M]) GiveBack(failure error) {
	c := v.cell
	if failure != nil {
		c.owned().failure = failure
		c.fail()
	}
	c.label(nil)
	c.enqueue(c.settle())
}
