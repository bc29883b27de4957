package actor

import "github.com/troupe-go/troupe/internal/basics/askstate"

// An askReceipt makes a plain actor record the stage of an ask; see actorhook.TellTracked.
type askReceipt struct{ ask askstate.Tracker }

func (r askReceipt) Handled() { r.ask.Advance(askstate.StageNoReply) }

// admitReceipt reports whether a message with a receipt is to be handled.
func (c *Cell[M]) admitReceipt(s *slot[M]) bool {
	r, ok := s.with.(askReceipt)
	if ok && r.ask.Skippable() {
		c.sys.letters.add(DeadLetter{c.path(), s.m, ReasonExpired})
		return false
	}
	r.ask.Advance(askstate.StageRunning)
	return true
}
