package running

import (
	"fmt"
	"runtime/debug"
	"strings"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/entities/txn"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
)

// Directness records whether a workflow's call could be a direct one. A direct call may be undone
// with its transaction, so a method that does anything which would show that is undone at once, and
// runs as a request.
type Directness struct {
	ForRun   bool // a workflow has made the call, directly or as a request
	IsDirect bool // implies ForRun
	IsSlow   bool // the method has taken too long to hold a transaction's locks
	// HasSetLabels means that the method has hidden its calls from [NoticeUnlinkedCall], so it must
	// not qualify. A direct call is not undone for that, because undoing it would repeat those calls.
	HasSetLabels bool

	synced         atomic.Bool // the method has called Sync
	reachedOutside atomic.Bool // see Call.ReachOutside
}

// ErrNeedsRequest undoes a direct call.
var ErrNeedsRequest = fmt.Errorf("%w: the method must run as a request", persist.ErrTemporary)

// NeedsRequest reports whether a method that has returned would have had another effect in a direct
// call of the run:
//
//   - A nested call would join the transaction, so a rejection would undo it.
//   - Sync promises that the earlier changes are durable.
//   - A message to the run must arrive before the answer, because it may cancel the run.
//   - An effect outside the commit must not depend on a start or a result that may still be undone.
func (c *Call) NeedsRequest(run txn.Key) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.chain != nil || c.Direct.synced.Load() || c.Direct.reachedOutside.Load() || c.Tx.SendsTo(run.Type, run.ID)
}

// ReachOutside notes that a method may be about to have an effect outside its commit: it asks
// whether its Ctx has ended, makes a key, or uses a client with another context. In a direct call
// it cancels the Ctx, so that such work does not begin.
func (c *Call) ReachOutside() {
	if !c.Direct.ForRun {
		return
	}
	c.Direct.reachedOutside.Store(true)
	if c.Direct.IsDirect {
		c.lazyContext()
		c.cancel()
	}
}

// participantFrame is in the stack of the goroutine on which package dispatch runs the method of a
// direct call, and in no other.
const participantFrame = ".invokeAsParticipant("

// abortIfDirect ends the method of a direct call with a panic that [Call.Guard] recovers. On
// another goroutine a panic would end the process, so only the cancelled Ctx stops that one.
// Reading the stack is slow, but the method then stops qualifying for direct calls.
func (c *Call) abortIfDirect() {
	if c.Direct.IsDirect && c.Running() && strings.Contains(string(debug.Stack()), participantFrame) {
		c.ExpectAbort()
		panic(work.Abort{Err: ErrNeedsRequest})
	}
}

// RefuseIfDirect fails a method that is about to do what needs a request. It returns nil in any
// other call.
func (c *Call) RefuseIfDirect() error {
	if !c.Direct.IsDirect {
		return nil
	}
	return c.Refuse(ErrNeedsRequest)
}
