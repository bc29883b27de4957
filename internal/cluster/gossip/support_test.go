package gossip

import (
	"errors"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// Youngest is the member of the own data center that came up last; members
// that never did count as the very first ones.
func (p Perspective) Youngest() member.ID {
	var youngest member.Member
	age := -1
	for _, m := range p.Members {
		if m.DataCenter != p.DataCenter {
			continue
		}
		if n := m.UpNumber % member.NeverUp; n > age {
			youngest, age = m, n
		}
	}
	return youngest.ID
}

// OldestPerDataCenter lists the n oldest members of each data center, oldest
// first.
func (p Perspective) OldestPerDataCenter(n int) map[string][]member.ID {
	all := map[string][]member.ID{}
	for _, dc := range p.dataCenters() {
		for _, m := range p.oldest(dc, n) {
			all[dc] = append(all[dc], m.ID)
		}
	}
	return all
}

// RemoveObservers drops what is by any of the nodes.
func (t Table) RemoveObservers(nodes ...member.ID) Table {
	return Table{slices.DeleteFunc(slices.Clone(t.rows), func(r row) bool { return slices.Contains(nodes, r.observer) })}
}

// pack writes a state for the wire.
func pack(s *State) Packed { return packAfter(s, &State{}, Packed{}) }

// errDifferentDataCenters says that members of different data centers have no
// common order of age.
var errDifferentDataCenters = errors.New("member: ages are only comparable inside one data center")

// oldestFirst gives the members of one data center in the order of
// [member.Member.CompareAge].
func oldestFirst(members []member.Member) ([]member.Member, error) {
	for _, m := range members {
		if m.DataCenter != members[0].DataCenter {
			return nil, fmt.Errorf("%w: %v is in %q, %v in %q", errDifferentDataCenters,
				members[0].ID, members[0].DataCenter, m.ID, m.DataCenter)
		}
	}
	sorted := slices.Clone(members)
	sorting.Func(sorted, member.Member.CompareAge)
	return sorted, nil
}
