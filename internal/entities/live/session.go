package live

import (
	"maps"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// A session is one node's part of a table.
type session struct {
	sessionState
	prefix  string         // of its connections' keys
	names   map[string]int // its connections, by the hash of the caller's name
	bytes   int            // of Pushes
	asked   time.Time
	probed  time.Time    // when the entity handled the first probe for it; zero otherwise
	request Request      // the latest
	reply   func(Answer) // nil once that is answered
}

// sessionState is what moves with the entity.
type sessionState struct {
	Node        member.ID             `cbor:"1,keyasint"`
	ID          uint64                `cbor:"2,keyasint"`
	Number      uint64                `cbor:"3,keyasint"` // of the latest request
	Progress    Progress              `cbor:"4,keyasint"` // after Pushes
	Pushes      []Message             `cbor:"5,keyasint"` // that the node has not confirmed; answers share the array
	Connections map[uint64]Connection `cbor:"6,keyasint"`
	Highest     uint64                `cbor:"7,keyasint"` // of all connections that were added or refused
	Token       uint64                `cbor:"8,keyasint"`
}

func newSession(state sessionState, now time.Time) *session {
	s := &session{sessionState: state, prefix: prefixOf(state.Node), names: map[string]int{}, asked: now}
	s.Connections = map[uint64]Connection{}
	for c := range maps.Values(state.Connections) {
		s.add(c)
	}
	for _, m := range s.Pushes {
		s.bytes += m.size()
	}
	return s
}

func (s *session) add(c Connection) {
	s.Connections[c.ID] = c
	s.names[c.name()]++
}

func (s *session) remove(id uint64) (changesList bool) {
	c, found := s.Connections[id]
	if !found {
		return false
	}
	delete(s.Connections, id)
	s.names[c.name()]--
	if s.names[c.name()] == 0 {
		delete(s.names, c.name())
	}
	return c.Stage != arriving && c.Stage != closing
}

// confirm drops the pushes before a cursor.
func (s *session) confirm(cursor uint64) {
	for len(s.Pushes) > 0 && s.Progress.Cursor-uint64(len(s.Pushes)) < cursor {
		s.bytes -= s.Pushes[0].size()
		s.Pushes = s.Pushes[1:]
	}
	if len(s.Pushes) == 0 {
		s.Pushes = nil
	}
}

// push queues a message if it has a recipient here. If the queue would exceed limit, a reset first replaces it.
func (s *session) push(m Message, limit int) (dropped int) {
	toAll := len(m.To) == 0
	m.To = slices.DeleteFunc(slices.Clone(m.To), func(name []byte) bool { return s.names[string(name)] == 0 })
	if len(s.Connections) == 0 || !toAll && len(m.To) == 0 {
		return 0
	}
	if len(s.Pushes) > 0 && s.bytes+m.size() > limit {
		dropped = s.overflow()
	}
	s.append(m)
	return dropped
}

// overflow replaces the queued pushes by a reset.
func (s *session) overflow() (dropped int) {
	queued := s.Pushes
	s.confirm(s.Progress.Cursor)
	s.append(Message{})
	for _, m := range queued {
		if isNotice(m) {
			s.append(m)
		} else {
			dropped++
		}
	}
	return dropped
}

// advanceListed raises Progress.Listed up to the first connection that is not listed.
func (s *session) advanceListed() {
	last := s.Highest
	for id, c := range s.Connections {
		if id > s.Progress.Listed && c.Stage != listed {
			last = min(last, id-1)
		}
	}
	s.Progress.Listed = last
}

func (s *session) append(m Message) {
	s.Pushes = append(s.Pushes, m)
	s.bytes += m.size()
	s.Progress.Cursor++
}

func (s *session) hasNews() bool { return s.request.hasChanges() || s.request.Known != s.Progress }

// answer returns the answer to the latest request, with at most limit bytes of pushes but at least one.
func (s *session) answer(limit int) Answer {
	n := 0
	for ; n < len(s.Pushes) && (n == 0 || s.Pushes[n].size() <= limit); n++ {
		limit -= s.Pushes[n].size()
	}
	a := Answer{Status: applied, Token: s.Token, Progress: s.Progress, Pushes: s.Pushes[:n:n]}
	if rest := len(s.Pushes) - n; rest > 0 {
		a.Rest = uint64(rest)
		a.Progress.Cursor -= a.Rest
		a.Progress.Ended = s.request.Known.Ended // the pushes before a deletion go first
	}
	if slices.ContainsFunc(s.Pushes[n:], isNotice) { // a refused connection must not count as listed
		a.Progress.Listed = s.request.Known.Listed
	}
	for _, asked := range s.request.Added {
		if c, found := s.Connections[asked.ID]; found {
			c.Caller, c.ClientSession = nil, ""
			a.Accepted = append(a.Accepted, c)
		}
	}
	return a
}
