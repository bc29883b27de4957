package downing

import "fmt"

// StaticQuorum implements sbr.StaticQuorum, which documents it.
type StaticQuorum struct {
	Role string
	Size int
}

// Name is "static-quorum".
func (StaticQuorum) Name() string { return "static-quorum" }

func (q StaticQuorum) choose(s *sides) verdict {
	here, there := s.count(electorate{role: q.Role})
	switch {
	case here+there > 2*q.Size-1:
		return verdict{action: DownEverybody, reason: fmt.Sprintf("%d members count, more than the %d for which a quorum of %d is safe", here+there, 2*q.Size-1, q.Size)}
	case len(s.doubtful) > 0:
		return indirect(DownIndirectlyConnected, s)
	case here >= q.Size:
		return verdict{action: DownUnreachable, reason: fmt.Sprintf("%d members that count are on this side, a quorum of %d", here, q.Size)}
	default:
		return verdict{action: DownReachable, reason: fmt.Sprintf("%d members that count are on this side, less than the quorum of %d", here, q.Size)}
	}
}
