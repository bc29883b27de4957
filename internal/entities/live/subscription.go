package live

import (
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// ErrFull refuses a connection beyond [MaxConnections].
var ErrFull = fmt.Errorf("%w: the entity has %d connections", actor.ErrFull, MaxConnections)

// A subscription is one node's side of its session with an entity's table. It does no I/O.
type subscription struct {
	session, token uint64 // 0 until the session's first request, and its first answer
	known          Progress

	members  map[uint64]*subscriber
	byName   map[string]map[uint64]*subscriber
	added    []*subscriber // that the table has not confirmed, by rising ID
	removed  []uint64      // likewise
	unlisted map[uint64]*subscriber
	barriers barriers
}

// A subscriber is a connection in its subscription.
type subscriber struct {
	Connection
	conn     *Conn
	listed   chan error // of capacity 1; gets one value
	sent     bool       // the table may have it
	accepted bool       // the table has it, and From is set
	admitted bool       // it gets pushes
}

func (m *subscriber) admit() {
	m.admitted, m.Stage = true, returning // for the next table
	m.conn.suspended.Store(false)
	m.conn.add(new(Push))
}

func (m *subscriber) suspend() {
	m.admitted = false
	m.conn.suspended.Store(true)
}

func newSubscription() subscription {
	return subscription{members: map[uint64]*subscriber{}, byName: map[string]map[uint64]*subscriber{}, unlisted: map[uint64]*subscriber{}}
}

func (s *subscription) finished() bool { return len(s.members)+len(s.removed) == 0 }

func (s *subscription) add(c Connection, conn *Conn) *subscriber {
	m := &subscriber{Connection: c, conn: conn, listed: make(chan error, 1)}
	if len(s.members) >= MaxConnections {
		m.listed <- ErrFull
		return m
	}
	if s.byName[m.name()] == nil {
		s.byName[m.name()] = map[uint64]*subscriber{}
	}
	s.members[m.ID], s.unlisted[m.ID], s.byName[m.name()][m.ID] = m, m, m
	s.added = append(s.added, m)
	return m
}

func (s *subscription) remove(m *subscriber) {
	if s.members[m.ID] == nil {
		return
	}
	delete(s.members, m.ID)
	delete(s.unlisted, m.ID)
	delete(s.byName[m.name()], m.ID)
	if len(s.byName[m.name()]) == 0 {
		delete(s.byName, m.name())
	}
	if !m.accepted {
		s.added = slices.DeleteFunc(s.added, func(other *subscriber) bool { return other == m })
	}
	if m.sent {
		s.removed = append(s.removed, m.ID)
	}
}

// open lets [Hub.Connect] return a connection, unless it has.
func (s *subscription) open(m *subscriber) {
	if s.unlisted[m.ID] != nil {
		delete(s.unlisted, m.ID)
		m.listed <- nil
	}
}

// end removes a connection with an error.
func (s *subscription) end(m *subscriber, err error) {
	if s.unlisted[m.ID] != nil {
		m.listed <- err
	}
	s.remove(m)
	m.conn.End(err)
}

// abandon ends all connections, and gives up reporting that.
func (s *subscription) abandon(err error) {
	s.added = nil
	for _, m := range s.members {
		s.end(m, err)
	}
	s.restart()
}

// restart begins a new session, which reports all connections again.
func (s *subscription) restart() {
	s.session, s.token, s.known, s.added, s.removed = 0, 0, Progress{}, nil, nil
	s.barriers.restart()
	for _, id := range sorting.Keys(s.members) {
		m := s.members[id]
		m.sent, m.accepted = false, false
		m.suspend()
		s.added = append(s.added, m)
	}
}

// request returns the next request, with about limit bytes of changes at most. The caller sets its node.
func (s *subscription) request(number uint64, limit int) Request {
	if len(s.removed) > 2*MaxConnections { // clients keep trying during an outage
		s.restart()
	}
	if s.session == 0 {
		s.session = number
	}
	r := Request{Number: number, Session: s.session, Token: s.token, Known: s.known, Last: len(s.members) == 0}
	r.Removed = slices.Clone(s.removed[:min(len(s.removed), limit/entryBytes)])
	prompt := s.barriers.begin()
	if prompt {
		r.Removed = append(r.Removed, noConnection)
	}
	for i := 0; i < len(s.added) && limit > 0; i++ {
		m := s.added[i]
		m.sent = true
		r.Added = append(r.Added, m.Connection)
		limit -= entryBytes + len(m.Caller) + len(m.ClientSession)
	}
	return r
}

// apply takes the answer to the latest request.
func (s *subscription) apply(r Request, a Answer) {
	if a.Status == unknownSession {
		s.restart()
	}
	if a.Status != applied {
		return
	}
	removed := len(r.Removed)
	if slices.Contains(r.Removed, noConnection) {
		removed--
	}
	s.token, s.removed = a.Token, s.removed[removed:]
	s.accept(a)
	first := a.Progress.Cursor - uint64(len(a.Pushes))
	for i, m := range a.Pushes {
		if isNotice(m) {
			s.obey(m)
		} else {
			s.deliver(first+uint64(i), m)
		}
	}
	if a.Progress.Ended > s.known.Ended {
		s.endUpTo(a.Progress.Ended)
	}
	for _, c := range r.Added {
		if m := s.members[c.ID]; m != nil && !m.accepted {
			s.end(m, ErrFull)
		}
	}
	s.openListed(a)
	s.barriers.answer(a, first > s.known.Cursor)
	s.known = a.Progress
}

// openListed opens the connections that are both admitted and listed. It searches for them only
// if the answer can have completed one, because thousands may be waiting for their admission.
func (s *subscription) openListed(a Answer) {
	last := a.Progress.Listed
	acceptsListed := len(a.Accepted) > 0 && a.Accepted[0].ID <= last
	admitsListed := slices.ContainsFunc(a.Pushes, func(m Message) bool { return m.Notice == admitOne && m.About <= last })
	if last == s.known.Listed && !acceptsListed && !admitsListed {
		return
	}
	for id, m := range s.unlisted {
		if m.admitted && id <= last {
			s.open(m)
		}
	}
}

func (s *subscription) accept(a Answer) {
	for _, c := range a.Accepted {
		m := s.members[c.ID]
		if m == nil {
			continue
		}
		m.accepted, m.Since, m.From = true, c.Since, c.From
		if !a.Admits {
			m.admit()
		}
	}
	s.added = slices.DeleteFunc(s.added, func(m *subscriber) bool { return m.accepted })
}

func (s *subscription) obey(notice Message) {
	switch m := s.members[notice.About]; {
	case notice.Notice == suspendAll:
		for _, m := range s.members {
			m.suspend()
		}
	case m == nil:
	case notice.Notice == admitOne:
		m.admit()
	case len(notice.Data) == 0:
		s.end(m, ErrDeleted)
	default:
		if notice.Notice == closeOne && m.admitted {
			s.open(m) // for the pushes before its closure
		}
		s.end(m, m.conn.decodeReason(notice.Data))
	}
}

func (s *subscription) deliver(number uint64, message Message) {
	p := &Push{Name: message.Name, Data: message.Data}
	to := func(recipients map[uint64]*subscriber) {
		for _, m := range recipients {
			if m.admitted && m.From <= number {
				m.conn.add(p)
				m.conn.budget.enforce()
			}
		}
	}
	if len(message.To) == 0 {
		to(s.members)
	}
	for _, name := range message.To {
		to(s.byName[string(name)])
	}
}

func (s *subscription) endUpTo(last uint64) {
	for id, m := range s.members {
		if id <= last {
			s.end(m, ErrDeleted)
		}
	}
}
