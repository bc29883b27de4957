package manage

import (
	"slices"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/observe"
)

// LimitOverview describes one entity.Limit. Its counts are the sums over the nodes that have reported.
type LimitOverview struct {
	Name string `json:"name"`
	// Numbers has the limit's options, such as "PerKey(1) Total(5)". It has several entries while the nodes differ.
	Numbers []string `json:"numbers"`
	Held    int      `json:"held"`    // permits
	Waiting int      `json:"waiting"` // tasks and steps
}

func limitsOf(n *troupe.Node) (all []LimitOverview) {
	for _, s := range observe.Of(n).Limits.Read() {
		all = append(all, LimitOverview{Name: s.Name, Numbers: []string{s.Numbers}, Held: s.Held, Waiting: s.Waiting})
	}
	return all
}

// addLimits adds one node's limits to a list that is sorted by name.
func addLimits(all, more []LimitOverview) []LimitOverview {
	for _, l := range more {
		i, found := slices.BinarySearchFunc(all, l.Name, func(l LimitOverview, name string) int { return strings.Compare(l.Name, name) })
		if !found {
			all = slices.Insert(all, i, LimitOverview{Name: l.Name})
		}
		sum := &all[i]
		sum.Numbers = union(sum.Numbers, l.Numbers, func(numbers string) string { return numbers })
		sum.Held, sum.Waiting = sum.Held+l.Held, sum.Waiting+l.Waiting
	}
	return all
}
