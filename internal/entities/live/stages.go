package live

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// A handle refers to a connection, which may have left its table.
type handle struct {
	session *session
	id      uint64
}

func (h handle) key() string { return keyOf(h.session.prefix, h.id) }

func (h handle) connection() (c Connection, found bool) {
	c, found = h.session.Connections[h.id]
	return c, found
}

// advance changes the stage of a connection that has one of the stages in from.
func (h handle) advance(to Stage, from ...Stage) {
	if c, found := h.connection(); found && slices.Contains(from, c.Stage) {
		c.Stage = to
		h.session.Connections[h.id] = c
	}
}

func (t *table) byKey(key string) (h handle, c Connection, found bool) {
	prefix, number, _ := strings.Cut(key, "-")
	id, err := strconv.ParseUint(number, 10, 64)
	i := slices.IndexFunc(t.sessions, func(s *session) bool { return s.prefix == prefix })
	if err != nil || i < 0 {
		return h, c, false
	}
	h = handle{t.sessions[i], id}
	c, found = h.connection()
	return h, c, found
}

// An agedHandle can be sorted without a lookup.
type agedHandle struct {
	handle
	since int64
}

func byAge(a, b agedHandle) int {
	return cmp.Or(cmp.Compare(a.since, b.since), cmp.Compare(a.id, b.id))
}

func (t *table) unsorted(matches func(Connection) bool) (found []agedHandle) {
	for _, s := range t.sessions {
		for id, c := range s.Connections {
			if matches(c) {
				found = append(found, agedHandle{handle{s, id}, c.Since})
			}
		}
	}
	return found
}

// matching returns connections, oldest first.
func (t *table) matching(matches func(Connection) bool) []handle {
	found := t.unsorted(matches)
	sorting.Func(found, byAge)
	handles := make([]handle, len(found))
	for i, h := range found {
		handles[i] = h.handle
	}
	return handles
}

func (t *table) has(matches func(Connection) bool) bool {
	for _, s := range t.sessions {
		for _, c := range s.Connections {
			if matches(c) {
				return true
			}
		}
	}
	return false
}

func at(s Stage) func(Connection) bool { return func(c Connection) bool { return c.Stage == s } }

func isPresent(c Connection) bool { return c.Stage.isPresent() }

// repeatList has the presence function run again, unless its list would be empty.
func (t *table) repeatList() {
	if t.has(isPresent) {
		t.version++
	}
}

// relist takes all connections through their stages again, because the entity's state may not know them.
func (t *table) relist() {
	for _, s := range t.sessions {
		for id := range s.Connections {
			if t.admits {
				handle{s, id}.advance(returning, listed, unlisted, closing)
			} else {
				handle{s, id}.advance(unlisted, listed)
			}
		}
		if t.admits && len(s.Connections) > 0 {
			s.append(Message{Notice: suspendAll})
		}
	}
	t.arrivals = t.admits
	t.requeue()
}

// requeue builds the admission queue from the connections' stages.
func (t *table) requeue() {
	t.waiting = nil
	for _, h := range slices.Concat(t.matching(at(returning)), t.matching(at(arriving))) {
		c, _ := h.connection()
		t.waiting.add(h, c)
	}
}

// beginClosing stops the calls of connections, and takes them off the list.
func (t *table) beginClosing(handles []handle) {
	for _, h := range handles {
		h.advance(closing, listed, unlisted, arriving, returning)
		t.version++
	}
}

// close removes connections, and tells their nodes why.
func (t *table) close(handles []handle, how Notice, reason []byte) {
	if len(handles) == 0 {
		return
	}
	for _, h := range handles {
		if _, found := h.connection(); found {
			t.remove(h)
			h.session.append(Message{Notice: how, About: h.id, Data: reason})
		}
	}
	t.advanceListed()
}

func (t *table) advanceListed() {
	for _, s := range t.sessions {
		s.advanceListed()
	}
}
