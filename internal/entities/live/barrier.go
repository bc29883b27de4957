package live

// noConnection is an ID that none has. Its removal changes nothing, and a table of any release answers that at once.
const noConnection = 0

// barriers tell when a subscription has got all that its table had queued at an earlier time. Waiters share a request.
type barriers struct {
	current  chan struct{} // nil unless a request was sent for it
	next     chan struct{} // for the waiters that have come since; nil without any
	answered bool          // until is set
	until    uint64        // the cursor that ends current
}

// join returns a channel that is closed when a barrier has ended which has not begun yet.
func (b *barriers) join() <-chan struct{} {
	if b.next == nil {
		b.next = make(chan struct{})
	}
	return b.next
}

// due reports whether a barrier can begin.
func (b *barriers) due() bool { return b.current == nil && b.next != nil }

// begin precedes a request, and reports whether that must be answered at once.
func (b *barriers) begin() (prompt bool) {
	if b.due() {
		*b = barriers{current: b.next}
	}
	return b.current != nil
}

// answer follows the delivery of an answer. An overflow has moved the notices to the front of the queue, under new numbers.
func (b *barriers) answer(a Answer, overflowed bool) {
	if b.current == nil {
		return
	}
	mayLackNotices := overflowed && len(a.Pushes) > 0 && a.Pushes[len(a.Pushes)-1].Name == ""
	if !b.answered || mayLackNotices {
		b.answered, b.until = true, a.Progress.Cursor+a.Rest
	}
	if a.Progress.Cursor >= b.until {
		close(b.current)
		b.current = nil
	}
}

// restart follows the end of a session, and so of its cursors.
func (b *barriers) restart() { b.answered = false }

// release ends the barriers of a subscription without connections.
func (b *barriers) release() {
	for _, waiters := range []chan struct{}{b.current, b.next} {
		if waiters != nil {
			close(waiters)
		}
	}
	*b = barriers{}
}
