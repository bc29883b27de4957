package report

import (
	"slices"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/internal/storage/outage"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/shard"
)

// Why adds the waits of a node's regions and other components to those of its membership. An outage of
// the store comes first, because it explains most other entries. If node is nil, it adds only the regions'.
func Why(why troupe.Why, regions []shard.Region, node *troupe.Node) troupe.Why {
	why.Waits = append(why.Waits, troubles(regions)...)
	if node != nil {
		projections := UndeclaredProjectionsOf(node).explain(extension.Open((*projection.Projection)(nil)).Waits(node))
		why.Waits = slices.Concat(why.Waits, observe.Of(node).Components.Singletons.Waits(), projections, inbox.Waits(node), observe.Of(node).Components.Replica().Waits())
		why.Waits = withOutcomes(why.Waits, node)
	}
	why.Waits = withCrowded(why.Waits, regions, "")
	why.Waits = outage.First(why.Waits)
	return why
}

// troubles returns the overdue waits of the regions, each with its type and shard in its text.
func troubles(regions []shard.Region) (waits []member.Wait) {
	for _, t := range shardhook.OverdueWaits(regions) {
		w := t.Wait
		if w.About.ID != "" { // the other waits concern the placement of shards
			w.About.Type = t.Type
		}
		w.Why = "entity type " + t.Type + display.ShardNamed(t.Shard) + ": " + w.Why
		waits = append(waits, w)
	}
	return waits
}

// withOutcomes adds the work that keeps failing or is slow, unless another entry explains that.
func withOutcomes(waits []troupe.Wait, n *troupe.Node) []troupe.Wait {
	for _, w := range outcomes.Of(n.Component).Waits() {
		if !slices.ContainsFunc(waits, func(o troupe.Wait) bool { return explains(o.Why, o.About, w) }) {
			waits = append(waits, w)
		}
	}
	return waits
}

// explains reports whether an entry makes a problem from the record of outcomes redundant. It does if it is an outage,
// is about the same work, or lists the retries of that work.
func explains(why string, about member.About, w troupe.Wait) bool {
	isAttempt := strings.HasPrefix(w.About.Group, outcomes.Step) || strings.HasPrefix(w.About.Group, outcomes.Task)
	listsRetries := isAttempt && about.Type == w.About.Type && about.Status == string(w.What)
	return outage.Is(why) || sameGroup(about, w.About) || listsRetries
}

// queues has further methods of a shard.Region, which that package documents.
type queues interface {
	Crowded() []troupe.Wait
	QueueOf(id string) map[string]int
}

// withCrowded adds the entities whose callers give up in their mailboxes, unless they are listed for refusing calls. An ID
// other than "" selects one entity.
func withCrowded(waits []troupe.Wait, regions []shard.Region, id string) []troupe.Wait {
	if slices.ContainsFunc(waits, func(w troupe.Wait) bool { return outage.Is(w.Why) }) { // that explains the queues
		return waits
	}
	for _, region := range regions {
		mailboxes, ok := region.(queues)
		if !ok {
			continue
		}
		for _, w := range mailboxes.Crowded() {
			isListed := slices.ContainsFunc(waits, func(o troupe.Wait) bool { return sameGroup(o.About, w.About) })
			if !isListed && (id == "" || id == w.About.ID) {
				waits = append(waits, w)
			}
		}
	}
	return waits
}

// sameGroup reports whether two waits are about the same work of the same type.
func sameGroup(a, b member.About) bool {
	return a.Group != "" && a.Group == b.Group && a.Type == b.Type
}
