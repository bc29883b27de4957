package custody

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/envelope"
)

// A Scout sends early offers while a leaving node still waits for its messages. They bind nobody, but they open
// the lanes, and show which members lack the type. That takes several round trips, for which
// [Custodian.FindCustodians] has no time on a distant node. Only the messages' owner would then answer in time,
// and its crash would lose them.
type Scout struct {
	custodian *Custodian
	dueAt     time.Time
	asked     map[member.ID]bool
}

// NewScout returns a scout that does nothing during a short wait, as most leaves have.
func NewScout(k *Custodian, now time.Time) *Scout {
	return &Scout{custodian: k, dueAt: now.Add(offerWait), asked: map[member.ID]bool{}}
}

// Step sends the offers that are due. It asks the same members as FindCustodians does at first.
func (s *Scout) Step(now time.Time) {
	if now.Before(s.dueAt) {
		return
	}
	s.dueAt = now.Add(offerWait)
	k := s.custodian
	view := k.Routes.View()
	candidates := Candidates(view)
	for i, wanted := 0, Custodians; i < min(wanted, len(candidates)); i++ {
		node := candidates[i]
		if !s.asked[node] {
			s.asked[node] = true
			k.send(node, record(envelope.KindOffer, 0, k.Self), nil)
		}
		if lacksType(view, k.Links, node) {
			wanted += askedPerLack
		}
	}
}
