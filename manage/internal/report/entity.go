package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/storage/outage"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

// An EntityReport is what one node knows of one entity.
type EntityReport struct {
	At        time.Time              // on the node's own clock
	Waits     []troupe.Wait          // see entityWaits
	Executing []workflow.StepInfo    // the steps of a run that the node is executing
	Slow      []adminjson.SlowEntity // the entity, if it has been busy there with one message for too long
}

// entityReportOf returns this node's report on an entity. slow has the slow entities of its type.
func entityReportOf(n *troupe.Node, typ, id string, slow []adminjson.SlowEntity) EntityReport {
	return EntityReport{
		At: time.Now(), Waits: entityWaits(n, typ, id), Executing: ManagerOf(n, typ).Executing(id),
		Slow: slices.DeleteFunc(slices.Clone(slow), func(e adminjson.SlowEntity) bool { return e.ID != id }),
	}
}

// entityWaits returns an entity's overdue commit, failed recovery, transactions and failing tasks on this node,
// or the outage that causes them.
func entityWaits(n *troupe.Node, typ, id string) (waits []troupe.Wait) {
	observed := observe.Of(n)
	for _, b := range observed.AllBlocked() {
		if b.Type == typ && b.Entity == store.EntityKey(id) {
			waits = append(waits, b.Wait())
		}
	}
	waits = append(waits, observed.Unreadable.WaitsOf(typ, store.EntityKey(id))...)
	waits = append(waits, observed.Reporters.OfEntity(typ, id)...)
	for _, tasks := range observed.Tasks.Sources() {
		waits = append(waits, tasks.WaitsOf(typ+"/"+printable.ID(id))...)
	}
	if region, ok := RegionNamed(shard.Regions(n), typ); ok {
		waits = append(withCrowded(waits, []shard.Region{region}, id), queueWaits(region, id)...)
	}
	declared := console.Find(n.Component, typ)
	if ManagerOf(n, typ) == nil && (declared == nil || !declared.Durable) {
		return waits
	}
	outages, _ := outage.Diagnosis(n.Store())
	return outage.First(append(outages, waits...))
}

// queueWaits describes an entity's mailbox by method, if it is long.
func queueWaits(region shard.Region, id string) []troupe.Wait {
	const long = 10
	mailboxes, ok := region.(queues)
	if !ok {
		return nil
	}
	queue, total := mailboxes.QueueOf(id), 0
	var parts []string
	for _, method := range sorting.Collect(maps.Keys(queue), func(a, b string) int { return cmp.Or(queue[b]-queue[a], cmp.Compare(a, b)) }) {
		total += queue[method]
		parts = append(parts, fmt.Sprintf("%d for %s", queue[method], method))
	}
	if total < long {
		return nil
	}
	why := fmt.Sprintf("at least %d messages are in its mailbox: %s", total, strings.Join(parts, ", "))
	return []troupe.Wait{{What: listing.WaitPending, Why: printable.Text(why)}}
}
