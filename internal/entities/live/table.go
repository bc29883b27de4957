package live

import (
	"cmp"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
)

// A table has the connections of one entity, and the pushes that wait for their nodes. It does no I/O.
type table struct {
	sessions  []*session // one for each node; an empty one stays for a while, to recognize late requests
	lastSince int64
	version   uint64    // rises whenever the presence function must run
	presented uint64    // the version that it has had
	replies   []pending // for the owner to send

	admits   bool // the type has an admission function
	arrivals bool // a connection may be waiting for that
	waiting  admissionQueue
	batching bool // new connections are admitted before the presence function runs; see batch
	search   search
}

type pending struct {
	reply  func(Answer)
	answer Answer
}

// A Snapshot is a table on its way to another node.
type Snapshot struct {
	Sessions []sessionState `cbor:"1,keyasint"`
	Changed  bool           `cbor:"2,keyasint"` // the presence function has not had its list
	Admits   bool           `cbor:"3,keyasint,omitempty"`
}

// A Policy is what an entity asks of new connections.
type Policy struct {
	Admits  bool   // the type has an admission function
	Missing []byte // the encoded error for those with MustExist, or nil if the entity exists
}

func (t *table) connections() (n int) {
	for _, s := range t.sessions {
		n += len(s.Connections)
	}
	return n
}

func (t *table) bytes() (n int) {
	for _, s := range t.sessions {
		n += s.bytes
	}
	return n
}

func (t *table) changed() bool { return t.presented < t.version }

// serve applies a request. flush answers it. token is a random number other than 0, for a new session.
func (t *table) serve(now time.Time, r Request, p Policy, token uint64, reply func(Answer)) {
	t.admits = p.Admits
	var s *session
	if i := slices.IndexFunc(t.sessions, func(s *session) bool { return s.Node == r.Node }); i >= 0 {
		s = t.sessions[i]
	}
	switch {
	case s != nil && r.Number < s.Number:
		t.replies = append(t.replies, pending{reply, Answer{}})
		return
	case s != nil && s.ID == r.Session && (r.Token == 0 || r.Token == s.Token):
	case r.Token != 0:
		t.drop(func(old *session) bool { return old == s })
		t.replies = append(t.replies, pending{reply, Answer{Status: unknownSession}})
		return
	default:
		t.drop(func(old *session) bool { return old == s })
		s = newSession(sessionState{Node: r.Node, ID: r.Session, Token: token}, now)
		t.sessions = append(t.sessions, s)
	}
	t.respond(s, Answer{})
	s.Number, s.asked, s.request, s.reply = r.Number, now, r, reply
	s.probed = time.Time{}
	s.confirm(r.Known.Cursor)
	t.applyChanges(now, s, r, p.Missing)
}

func (t *table) applyChanges(now time.Time, s *session, r Request, missing []byte) {
	for _, id := range r.Removed {
		t.remove(handle{s, id})
	}
	room := MaxConnections - t.connections()
	for _, c := range r.Added {
		switch {
		case c.ID <= s.Highest:
		case c.MustExist && missing != nil:
			s.append(Message{Notice: refuseOne, About: c.ID, Data: missing})
		case room > 0:
			t.add(now, s, c)
			room--
		}
		s.Highest = max(s.Highest, c.ID)
	}
	if r.Last {
		s.confirm(s.Progress.Cursor)
	}
}

func (t *table) add(now time.Time, s *session, c Connection) {
	c.Since, c.From = cmp.Or(c.Since, max(now.UnixMicro(), t.lastSince+1)), s.Progress.Cursor
	t.lastSince = max(t.lastSince, c.Since)
	if !t.admits {
		c.Stage = unlisted
		t.version++
	} else if c.Stage != returning {
		c.Stage = arriving
	}
	t.arrivals = t.admits
	s.add(c)
	if len(t.waiting) >= 2*MaxConnections { // most of them have left
		t.requeue()
	} else if t.admits {
		t.waiting.add(handle{s, c.ID}, c)
	}
}

func (t *table) remove(h handle) {
	changesList := h.session.remove(h.id)
	if changesList {
		t.version++
	}
}

func (t *table) respond(s *session, a Answer) {
	if s.reply != nil {
		t.replies = append(t.replies, pending{s.reply, a})
	}
	s.reply, s.request = nil, Request{}
}

// drop removes the matching sessions.
func (t *table) drop(matches func(*session) bool) {
	t.sessions = slices.DeleteFunc(t.sessions, func(s *session) bool {
		if !matches(s) {
			return false
		}
		t.respond(s, Answer{})
		if len(s.Connections) > 0 {
			t.version++
		}
		s.Connections = nil // for the handles that remain
		return true
	})
}

func (t *table) push(m Message, limit int) (dropped int) {
	for _, s := range t.sessions {
		dropped += s.push(m, limit)
	}
	return dropped
}

// endAll ends the connections of a deleted entity, apart from those that it has never admitted. The presence function
// must not run, because it could create the entity again.
func (t *table) endAll() {
	if t.admits {
		t.close(t.matching(func(c Connection) bool { return c.Stage != arriving }), closeOne, nil)
	} else {
		for _, s := range t.sessions {
			clear(s.Connections)
			clear(s.names)
			s.Progress.Ended = s.Highest
		}
	}
	t.presented, t.search = t.version, search{}
}

// flush answers the requests that have news or have waited for renewal. It returns when the next one is due or a
// session expires, or zero without sessions.
func (t *table) flush(now time.Time, renewal time.Duration, maxAnswer int) (next time.Time) {
	for _, s := range t.sessions {
		due := s.asked.Add(renewal)
		if s.reply != nil && (s.hasNews() || !now.Before(due)) {
			a := s.answer(maxAnswer)
			a.Admits = t.admits
			t.respond(s, a)
		}
		if s.reply == nil {
			due = s.expiry(renewal)
		}
		if !due.After(now) { // it waits for a probe
			due = now.Add(probeGap)
		}
		next = timing.Earliest(next, due)
	}
	return next
}

// empty drops all sessions and returns them.
func (t *table) empty() *Snapshot {
	snapshot := &Snapshot{Changed: t.changed(), Admits: t.admits}
	for _, s := range t.sessions {
		snapshot.Sessions = append(snapshot.Sessions, s.sessionState)
	}
	t.drop(func(*session) bool { return true })
	t.presented, t.arrivals, t.search = t.version, false, search{}
	return snapshot
}

// restore replaces the sessions by those of another node's table. A run of the presence function
// that is due here stays due, because the other node may not have found the entity's marker.
func (t *table) restore(now time.Time, snapshot *Snapshot) {
	t.drop(func(*session) bool { return true })
	t.admits, t.arrivals, t.search = snapshot.Admits, snapshot.Admits, search{}
	for _, state := range snapshot.Sessions {
		t.sessions = append(t.sessions, newSession(state, now))
		for _, c := range state.Connections {
			t.lastSince = max(t.lastSince, c.Since)
		}
	}
	t.requeue()
	t.repeatList()
	if snapshot.Changed {
		t.version++
	}
}
