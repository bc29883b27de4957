package workflow

// A step is normally stored only when it ends. After a crash, every step that the function has reached may
// therefore have begun, and a cancellation lets it run. That is wrong for steps that wait for a permit. So once
// one of those waits beside another step, the run stores the beginning of each step first, and a crash leaves no
// doubt.

// needsWriteAhead reports whether a run should change to that.
func (f *function) needsWriteAhead(p *plan, running int) bool {
	limited := len(f.queue.branches) + len(p.limited)
	return !f.h.executions.writeAhead && !f.over() && limited > 0 && limited+len(p.starts)+running > 1
}

// beginWriteAhead makes the change with the next commit, which also names the steps that have begun, or may have.
// No decision may be pending.
func (f *function) beginWriteAhead() {
	f.dequeueAll()
	for _, b := range f.active {
		o := b.waiting
		unstored := o != nil && o.kind == KindStep && f.h.steps[o.name] == nil
		if unstored && (o.interrupt != nil || b.unsure) {
			f.store(&began{stepInfo: b.info()})
		}
		b.unsure = false
	}
	f.store(new(writeAhead))
}

// mustAnnounce reports whether a branch's step cannot begin before that is stored.
func (h *history) mustAnnounce(b *branch) bool {
	return h.executions.writeAhead && h.steps[b.waiting.name] == nil
}

// announcements returns the events that must be stored before the branches' steps begin.
func (h *history) announcements(starts []*branch) (events []event) {
	for _, b := range starts {
		if h.mustAnnounce(b) {
			events = append(events, &began{stepInfo: b.info()})
		}
	}
	return events
}
