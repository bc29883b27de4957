package report

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
)

const lostShown = time.Hour

// An absence is a member that is unreachable, or was removed without leaving. Its replacement may come up before the removal.
type absence struct {
	id       troupe.ID
	removed  time.Time // zero while it is a member
	text     string
	replaced bool
}

// absences are in the order in which they began.
type absences []absence

// after returns the absences after a change of the membership.
func (all absences) after(v *troupe.View, event troupe.Event, now time.Time) absences {
	all = slices.DeleteFunc(all, func(a absence) bool { return !a.removed.IsZero() && (a.replaced || now.Sub(a.removed) > lostShown) })
	switch e := event.(type) {
	case troupe.UnreachableMember:
		return append(all.without(e.Member.ID), absence{id: e.Member.ID})
	case troupe.ReachableMember:
		return all.without(e.Member.ID)
	case troupe.MemberRemoved:
		replaced := slices.Contains(all, absence{id: e.Member.ID, replaced: true})
		all = all.without(e.Member.ID)
		if text, lost := describeChange(v, e); lost && !replaced && e.Member.UpNumber != member.NeverUp {
			return last(append(all, absence{e.Member.ID, now, text, false}), maxTimeline)
		}
	case troupe.MemberChanged:
		i := slices.IndexFunc(all, func(a absence) bool { return !a.replaced && a.id.Address == e.Member.Address })
		if i < 0 {
			i = slices.IndexFunc(all, func(a absence) bool { return !a.replaced })
		}
		if i >= 0 && e.Member.Status == troupe.Up {
			all[i].replaced = true
		}
	default:
	}
	return all
}

func (all absences) without(id troupe.ID) absences {
	return slices.DeleteFunc(all, func(a absence) bool { return a.id == id })
}

// lostMembers returns the members that were removed without leaving, and that no new member has
// replaced. It lists each for an hour.
func (t *timeline) lostMembers() (lost []troupe.Wait) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.absent {
		if !a.replaced && time.Since(a.removed) < lostShown {
			lost = append(lost, troupe.Wait{
				What: "lost member", Why: a.text, Since: a.removed, Until: a.removed.Add(lostShown),
				Act: "stop its process if that still runs, and start another node",
			})
		}
	}
	return lost
}
