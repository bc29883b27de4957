package transport

import "github.com/troupe-go/troupe/internal/basics/member"

// maxQuarantined bounds the memory of a node that lives through very many
// removals; the oldest is forgotten first.
const maxQuarantined = 16384

// An idSet remembers the last maxQuarantined identities that were added, each with
// a reason that may be empty. The zero value is empty.
type idSet struct {
	reasons map[member.ID]string
	order   []member.ID // a ring once it is full
	next    int         // to be overwritten
}

func (s *idSet) has(id member.ID) bool {
	_, ok := s.reasons[id]
	return ok
}

func (s *idSet) add(id member.ID, reason string) {
	if s.has(id) {
		return
	}
	if s.reasons == nil {
		s.reasons = make(map[member.ID]string)
	}
	s.reasons[id] = reason
	if len(s.order) < maxQuarantined {
		s.order = append(s.order, id)
		return
	}
	delete(s.reasons, s.order[s.next])
	s.order[s.next] = id
	s.next = (s.next + 1) % maxQuarantined
}
