package actor

import "context"

// TellTracked is Tell, except that a plain actor treats the ask in m as a managed one would: it
// records the stage, and skips the ask if it was abandoned. The Tracker is zero unless m is an ask
// that a plain actor has accepted. It is extension API.
func TellTracked[M any](ctx context.Context, to Ref[M], m M) (Tracker, error) {
	t := Track(m)
	c, ok := to.door.(*Cell[M])
	if !ok || c.owner != nil || t.IsZero() {
		return Tracker{}, to.Tell(ctx, m)
	}
	if err := c.DeliverWith(m, askReceipt{t}); err != nil {
		return Tracker{}, err
	}
	return t, nil
}

type askReceipt struct{ ask Tracker }

func (r askReceipt) Handled() { r.ask.Advance(StageNoReply) }

// admitReceipt reports whether a message with a receipt is to be handled.
func (c *Cell[M]) admitReceipt(s *slot[M]) bool {
	r, ok := s.with.(askReceipt)
	if ok && r.ask.Skippable() {
		c.sys.letters.add(DeadLetter{c.path(), s.m, ReasonExpired})
		return false
	}
	r.ask.Advance(StageRunning)
	return true
}
