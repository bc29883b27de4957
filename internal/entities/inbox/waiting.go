package inbox

// HasWaiting reports whether this node knows of a message that an entity has not begun to handle. It reads no
// store, so it misses a message whose wake-up is still on its way.
func (s *Service) HasWaiting(typ, entity string) bool {
	q := s.queue(typ)
	if q == nil {
		return false
	}
	d := &q.dispatcher
	d.mu.Lock()
	defer d.mu.Unlock()
	in := d.inboxes[entity]
	if in == nil {
		return false
	}
	return in.machine.IsDue(now()) || in.handed != nil || in.round != nil && !in.round.hasBegunAll()
}

// hasBegunAll is false while the round is still reading its page.
func (r *round) hasBegunAll() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.size > 0 && r.begun == r.size && !r.broken
}
