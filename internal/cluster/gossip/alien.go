package gossip

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// An Alien is a node of another cluster that has the name of this one.
type Alien struct {
	From        member.ID // who was heard last
	ID          member.ClusterID
	Since, Last time.Time // when it was heard for the first and the last time
}

// aliens are the latest, one for each other cluster, in the order in which they
// were first heard.
type aliens []Alien

const (
	maxAliens     = 8
	rememberAlien = time.Minute // members repeat themselves more often
)

// record remembers the other clusters that a step has reported.
func (a *aliens) record(now time.Time, notes []Event) {
	for _, e := range notes {
		if e, ok := e.(OtherCluster); ok {
			a.hear(now, e.From, e.ID)
		}
	}
}

func (a *aliens) hear(now time.Time, from member.ID, id member.ClusterID) {
	*a = a.recent(now)
	i := slices.IndexFunc(*a, func(x Alien) bool { return x.ID == id })
	if i < 0 {
		if len(*a) == maxAliens {
			*a = slices.Delete(*a, 0, 1)
		}
		*a = append(*a, Alien{Since: now, ID: id})
		i = len(*a) - 1
	}
	(*a)[i].From, (*a)[i].Last = from, now
}

// recent returns a copy of those that were heard within rememberAlien.
func (a aliens) recent(now time.Time) []Alien {
	return slices.DeleteFunc(slices.Clone(a), func(x Alien) bool { return now.Sub(x.Last) > rememberAlien })
}
