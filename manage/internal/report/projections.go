package report

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store/driver"
)

const undeclaredEvery = 10 * time.Second

// UndeclaredProjections finds the projections that retain events although no member has joined them. Only a deployment
// makes one, so it looks after a change of the members, and then while it has findings.
type UndeclaredProjections struct {
	node  *troupe.Node
	start sync.Once
	found atomic.Value // a []projection.Status
}

type undeclaredProjectionsKey struct{}

// UndeclaredProjectionsOf returns a node's search for undeclared projections. The first call starts
// it. It is separate from the [Service], because the metrics need it on a node without a handler.
func UndeclaredProjectionsOf(n *troupe.Node) *UndeclaredProjections {
	u := n.Component(undeclaredProjectionsKey{}, func() any { return &UndeclaredProjections{node: n} }).(*UndeclaredProjections)
	if n.Store() != nil {
		u.start.Do(func() { go u.run() })
	}
	return u
}

// run searches until the node stops. It skips a round if the members are the same as in the last
// search that found nothing.
func (u *UndeclaredProjections) run() {
	var checked []troupe.Member
	jobs.Job{Finds: "undeclared projections", Every: undeclaredEvery, ForCalls: true}.Run(u.node, func(*jobs.Pass) {
		members := u.node.View().Members
		if slices.EqualFunc(members, checked, func(a, b troupe.Member) bool { return a.ID == b.ID }) {
			return
		}
		found, err := u.find(members)
		u.found.Store(found)
		if err == nil && len(found) == 0 {
			checked = members
		}
	})
}

// find returns the stored projections that no member has joined. It returns none if a member does
// not answer, because that one may have joined them.
func (u *UndeclaredProjections) find(members []troupe.Member) ([]projection.Status, error) {
	ctx, cancel := context.WithTimeout(context.Background(), undeclaredEvery)
	defer cancel()
	all, err := projection.List(ctx, u.node)
	all = slices.DeleteFunc(all, func(s projection.Status) bool {
		joined, _ := projection.Find(u.node, s.Name)
		return joined != nil || s.Mode == driver.ProjectionRetired
	})
	for i := 0; i < len(members) && len(all) > 0; i++ {
		r, err := Ask(ctx, u.node, members[i].ID)
		if err != nil {
			return nil, err
		}
		for _, t := range r.Types {
			all = slices.DeleteFunc(all, func(s projection.Status) bool { return t.Name == "projection."+s.Name })
		}
	}
	return all, err
}

func (u *UndeclaredProjections) latest() []projection.Status {
	found, _ := u.found.Load().([]projection.Status)
	return found
}

// Describe returns the JSON form of a projection, with the mode "undeclared" if the last search has
// found it.
func (u *UndeclaredProjections) Describe(s projection.Status) adminjson.Projection {
	doc := projectionOf(s)
	found := slices.ContainsFunc(u.latest(), func(o projection.Status) bool { return o.Name == s.Name })
	if found && s.Mode != driver.ProjectionRetired {
		doc.Mode = "undeclared"
	}
	return doc
}

// explain adds a wait for each undeclared projection. It replaces the waits about that projection's
// lag, whose advice would not help.
func (u *UndeclaredProjections) explain(waits []troupe.Wait) []troupe.Wait {
	for _, s := range u.latest() {
		about := member.About{Type: "projection." + s.Name, Held: int(s.Head - s.Position), Group: "all", Actions: []string{"Retire"}}
		waits = slices.DeleteFunc(waits, func(w troupe.Wait) bool { return w.About.Type == about.Type })
		waits = append(waits, troupe.Wait{
			What: observe.WaitProjection, Why: fmt.Sprintf("%s, with %d unread events, is declared by no member, and keeps deleted events from being erased", s.Name, about.Held),
			Act: "join it again, or run: troupe projections retire " + s.Name, About: about,
		})
	}
	return waits
}

// projectionOf converts the status of a projection to its JSON form.
func projectionOf(s projection.Status) adminjson.Projection {
	unread := s.Head - s.Position
	return adminjson.Projection{
		Name: s.Name, Type: s.Type, Mode: string(s.Mode), Workers: s.Workers, Generation: s.Generation, Resetting: s.Resetting,
		Events: s.Head, Unread: unread, Progress: 1 - float64(unread)/float64(max(s.Head, 1)), LagSeconds: s.Lag.Seconds(), Failure: s.Failure,
		MissedPruned: s.MissedPruned,
	}
}
