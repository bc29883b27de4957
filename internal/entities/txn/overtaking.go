package txn

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/entities/work"
)

// A direct call must not overtake a durable message to its callee, and its result must not overtake one to its run.
// Each of those inboxes is checked in one of two ways:
//
//   - The callee reads it under its lock, before the method runs. A message that is stored later is concurrent with
//     the call, and may follow it. This costs a round trip for each call.
//   - The store checks it in the commit; see driver.Write.EmptyInbox. That costs nothing, but after a refusal the
//     methods run again. It is therefore only for a type whose entities get no messages.

// An InboxForecast says whether the entities of a type are likely to get durable messages on this node.
type InboxForecast struct {
	until atomic.Int64 // in Unix nanoseconds
}

// NoteMessage makes the type expect messages until the node restarts, so that none refuses a commit again.
func (f *InboxForecast) NoteMessage() { f.extend(math.MaxInt64) }

// NoteRequest takes a workflow's call that was not direct. It counts only briefly, because every method needs
// some requests to qualify.
func (f *InboxForecast) NoteRequest() { f.extend(time.Now().Add(busyFor).UnixNano()) }

func (f *InboxForecast) extend(until int64) {
	for {
		known := f.until.Load()
		if known >= until || f.until.CompareAndSwap(known, until) {
			return
		}
	}
}

func (f *InboxForecast) expectsMessages() bool { return time.Now().UnixNano() < f.until.Load() }

// mayOvertake reads the inboxes that the commit will not check. It is also true if a read fails or is slow.
func (l *Lock) mayOvertake(ctx context.Context, c *Call, readsOwn bool) bool {
	var inboxes []Key
	if readsOwn {
		inboxes = append(inboxes, l.id.key)
	}
	if c.ReadsRunInbox {
		inboxes = append(inboxes, c.LastCaller())
	}
	if len(inboxes) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, work.DirectWindow)
	defer cancel()
	isEmpty := make([]func(context.Context) bool, len(inboxes))
	for i, k := range inboxes {
		isEmpty[i] = l.host.Inbox.Peek(k.Type, k.ID)
	}
	overtakes := false
	for _, await := range isEmpty {
		overtakes = !await(ctx) || overtakes
	}
	return overtakes
}
