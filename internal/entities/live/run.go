package live

import (
	"bytes"
	"time"
)

// A Run is a call of the admission function or of the presence function that an entity must make.
type Run struct {
	Admission bool
	Callers   [][]byte // encoded, oldest first; one for an admission

	// These describe the connection of an admission.
	ClientSession string
	Resumed       bool

	tables      *Tables
	entry       *entry
	step        *step
	connections []handle
}

// Next returns an entity's next Run, or nil. Unless listWanted, that of the presence function has no callers.
// With batches, several admissions may precede that run. Call Next on the entity, after [Tables.Changed].
func (t *Tables) Next(id string, listWanted, batches bool) (r *Run) {
	t.update(t.find(id), func(e *entry, now time.Time) {
		e.batching = now.Before(e.batch.endsAt)
		e.current = e.next()
		if batches {
			e.batch.note(e.current, now, e.connections())
		}
		if e.current == nil {
			e.progress = true
			return
		}
		r = &Run{Admission: e.current.admission, tables: t, entry: e, step: e.current}
		if listWanted || r.Admission {
			r.connections = e.arguments(r.step)
		}
		for _, h := range r.connections {
			c, _ := h.connection()
			r.Callers = append(r.Callers, c.Caller)
			if r.Admission && c.ClientSession != "" {
				r.ClientSession, r.Resumed = c.ClientSession, c.Resumed || c.Stage == returning
			}
		}
	})
	return r
}

// Keys returns those of the connections of Callers.
func (r *Run) Keys() []string { return keysOf(r.connections) }

// Apply follows the function's success, before the entity's next message.
func (r *Run) Apply() { r.tables.update(r.entry, func(e *entry, _ time.Time) { e.apply(r.step) }) }

// Commit follows the function's commit, before its pushes.
func (r *Run) Commit() {
	r.tables.update(r.entry, func(e *entry, _ time.Time) {
		e.commit(r.step)
		e.progress = true
	})
}

// Fail reports the encoded error of an entity's latest Run. Only the first report counts.
func (t *Tables) Fail(id string, reason []byte) {
	t.update(t.find(id), func(e *entry, _ time.Time) {
		if e.current != nil {
			e.progress = e.fail(e.current, reason)
		}
		e.current = nil
	})
}

// IsListed reports whether the calls of a connection may run.
func (t *Tables) IsListed(id, key string) bool {
	e := t.find(id)
	if e == nil {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	_, c, found := e.byKey(key)
	return found && c.Stage == listed
}

// Keys returns those of an entity's admitted connections, oldest first.
func (t *Tables) Keys(id string) (keys []string) {
	t.update(t.find(id), func(e *entry, _ time.Time) { keys = keysOf(e.matching(isPresent)) })
	return keys
}

func keysOf(handles []handle) []string {
	keys := make([]string, len(handles))
	for i, h := range handles {
		keys[i] = h.key()
	}
	return keys
}

// A Selection is one connection, or those of a caller.
type Selection struct {
	Key          string
	Name         []byte // the hash of the caller's name, or nil
	OnlyAdmitted bool   // of the caller's
}

// Close prepares the end of connections. Call apply when the method has succeeded, and commit when it is durable.
func (t *Tables) Close(id string, which Selection, reason []byte) (apply, commit func()) {
	var handles []handle
	found := t.find(id)
	t.update(found, func(e *entry, _ time.Time) { handles = e.selected(which) })
	apply = func() { t.update(found, func(e *entry, _ time.Time) { e.beginClosing(handles) }) }
	commit = func() { t.update(found, func(e *entry, _ time.Time) { e.close(handles, closeOne, reason) }) }
	return apply, commit
}

func (t *table) selected(which Selection) []handle {
	if which.Name != nil {
		if which.OnlyAdmitted && t.isOnlyArriving(string(which.Name)) {
			return nil
		}
		return t.matching(func(c Connection) bool {
			return bytes.HasPrefix(c.Caller, which.Name) && (isPresent(c) || !which.OnlyAdmitted)
		})
	}
	if h, _, found := t.byKey(which.Key); found {
		return []handle{h}
	}
	return nil
}

// isOnlyArriving reports whether a caller's only connection is the next to be admitted. That is the
// usual case when an admission function closes earlier logins, and it needs no search of the table.
func (t *table) isOnlyArriving(name string) bool {
	first, found := t.waiting.first()
	if !found {
		return false
	}
	count := 0
	for _, s := range t.sessions {
		count += s.names[name]
	}
	c, _ := first.connection()
	return count == 1 && c.name() == name
}
