package manage

import (
	"cmp"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/internal/storage/outage"
	"github.com/troupe-go/troupe/shard"
)

const (
	maxIncidents  = 40               // entries of the timeline, for each node
	incidentGrace = 30 * time.Second // a problem that returns within this time is the same incident
	blockedAfter  = 10 * time.Second // an overdue commit is then an incident
)

// An incident is a problem whose start and end are in the timeline. Its texts name no entity.
type incident struct {
	ended       string // the text for its end
	cause       string // for the log; empty if the problem has its own warnings
	diagnosis   string // the store's latest, which follows the text for its end
	since, seen time.Time
	grace       time.Duration
}

// currentIncidents returns a node's incidents by the texts for their start. It makes no query.
func currentIncidents(n *troupe.Node) map[string]incident {
	outages, _ := outage.Diagnosis(n.Store())
	if o := inbox.Of(n).Outage(); o != nil {
		outages = append(outages, troupe.Wait{Since: o.Since})
	}
	if len(outages) > 0 { // it explains the others
		_, diagnosis, _ := strings.Cut(outages[0].Why, ": ")
		return map[string]incident{"has lost the database": {ended: "has the database again", diagnosis: diagnosis, since: outages[0].Since}}
	}
	found := map[string]incident{}
	if blocked, _ := observe.Of(n).Blocked(); len(blocked) > 0 && time.Since(blocked[0].Since) > blockedAfter {
		found["has commits that wait for the database"] = incident{ended: "commits again", since: blocked[0].Since}
	}
	add := func(subject, state string, w troupe.Wait) {
		found["reports that "+subject+" is "+state] = incident{ended: "reports that " + subject + " is no longer " + state, cause: w.Why, since: w.Since, grace: incidentGrace}
	}
	for _, w := range withCrowded(nil, shard.Regions(n), "") {
		add("an entity of type "+w.About.Type, "overloaded", w)
	}
	for _, w := range outcomes.Of(n.Component).Waits() {
		add(w.About.Group, string(w.What), w)
	}
	return found
}

// watchIncidents records when incidents begin and end, also while no dashboard is open. It ends with the node.
func (t *timeline) watchIncidents(n *troupe.Node) {
	open, self := map[string]incident{}, n.ID().Address
	jobs.Job{First: time.Nanosecond, Every: 2 * time.Second, ForCalls: true}.Run(n, func(*jobs.Pass) {
		now, found := time.Now(), currentIncidents(n)
		for _, text := range sorting.Keys(found) {
			one, known := open[text]
			if !known {
				one = found[text]
				one.since = cmp.Or(one.since, now)
				t.addIncident(TimelineEntry{At: one.since, Text: fmt.Sprint(self, " ", text), Warning: true})
			}
			if !known && one.cause != "" {
				n.Log().Warn("a problem has begun", slog.String("problem", one.cause))
			}
			one.seen, one.diagnosis = now, cmp.Or(found[text].diagnosis, one.diagnosis)
			open[text] = one
		}
		for _, text := range sorting.Keys(open) {
			if one, end := open[text], now.Add(-open[text].grace); end.After(one.seen) {
				ended := fmt.Sprintf("%s %s, after %v", self, one.ended, end.Sub(one.since).Round(time.Second))
				if one.diagnosis != "" {
					ended += "; the cause was: " + one.diagnosis
				}
				t.addIncident(TimelineEntry{At: end, Text: ended})
				delete(open, text)
			}
		}
	})
}

func (t *timeline) addIncident(e TimelineEntry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.incidents = last(append(t.incidents, e), maxIncidents)
}
