package running

import (
	"github.com/troupe-go/troupe/entity/internal/callerr"
	"github.com/troupe-go/troupe/internal/basics/proflabel"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
)

// A method can call an entity with a client and a context that do not come from its Ctx. In a
// direct call that is then undone, such a call would be applied twice. Only its goroutine connects
// it with the method. So each method that a workflow calls gets a copy of its goroutine's profiler
// labels, whose address identifies it.

// labelledCalls has the running methods that workflows have called, by the address of their labels.
// All nodes of the process share it, because a method may use the client of any of them.
var labelledCalls syncmap.Map

// LabelGoroutine lets [NoticeUnlinkedCall] find c from the current goroutine, and from those that
// it starts. The same goroutine must call restore.
func (c *Call) LabelGoroutine() (restore func()) {
	earlier := proflabel.Current()
	own := proflabel.Renew()
	labelledCalls.Store(own, c)
	return func() {
		labelledCalls.Delete(own)
		c.Direct.HasSetLabels = proflabel.Current() != own
		proflabel.Set(earlier)
	}
}

// NoticeUnlinkedCall precedes a call, a send or a query. from is the method to which its context or
// its client belongs, or nil. If that is no running method, but the goroutine is that of a
// workflow's call, the called method stops qualifying for direct calls. In a direct call the result
// is then an error, and the method runs again as a request.
func NoticeUnlinkedCall(from *Call) error {
	labels := proflabel.Current()
	if labels == nil {
		return nil
	}
	found, _ := labelledCalls.Load(labels)
	c, isLabelled := found.(*Call)
	if !isLabelled || from != nil && from.Running() {
		return nil
	}
	c.mu.Lock() // a method that has returned would not run again, so its goroutines must not be refused
	defer c.mu.Unlock()
	if c.ended {
		return nil
	}
	c.Direct.reachedOutside.Store(true)
	if !c.Direct.IsDirect {
		return nil
	}
	return callerr.WithOutcome(ErrNeedsRequest, callerr.NotHandled)
}
