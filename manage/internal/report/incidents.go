package report

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/internal/storage/outage"
	"github.com/troupe-go/troupe/shard"
)

const (
	maxIncidents  = 40               // entries of the timeline, for each node
	incidentGrace = 30 * time.Second // a problem that returns within this time is the same incident
	blockedAfter  = 10 * time.Second // an overdue commit is then an incident
)

type incidentKind int

const (
	storeOutage incidentKind = iota
	blockedCommits
	crowdedEntity
	badOutcomes
)

// An incidentKey identifies a problem whose start and end are in the timeline. It names no entity.
type incidentKey struct {
	kind    incidentKind
	subject string          // the type of a crowded entity, or the label of some work
	state   troupe.WaitKind // of that work
}

func (k incidentKey) compare(o incidentKey) int {
	return cmp.Or(cmp.Compare(k.kind, o.kind), cmp.Compare(k.subject, o.subject), cmp.Compare(k.state, o.state))
}

// texts describes the start and the end of an incident.
func (k incidentKey) texts() (began, ended string) {
	subject, state := k.subject, string(k.state)
	switch k.kind {
	case storeOutage:
		return "has lost the database", "has the database again"
	case blockedCommits:
		return "has commits that wait for the database", "commits again"
	case crowdedEntity:
		subject, state = "an entity of type "+subject, "overloaded"
	case badOutcomes:
	}
	return "reports that " + subject + " is " + state, "reports that " + subject + " is no longer " + state
}

// An incident is a problem that lasts. It ends when it has not been seen for its grace period.
type incident struct {
	cause       string // for the log; empty if the problem has its own warnings
	diagnosis   string // the store's latest, which follows the text for its end
	since, seen time.Time
	grace       time.Duration
}

// currentIncidents returns a node's incidents. It makes no query.
func currentIncidents(n *troupe.Node) map[incidentKey]incident {
	outages, _ := outage.Diagnosis(n.Store())
	if o := inbox.Of(n).Outage(); o != nil {
		outages = append(outages, troupe.Wait{Since: o.Since})
	}
	if len(outages) > 0 { // it explains the others
		_, diagnosis, _ := strings.Cut(outages[0].Why, ": ")
		return map[incidentKey]incident{{kind: storeOutage}: {diagnosis: diagnosis, since: outages[0].Since}}
	}
	found := map[incidentKey]incident{}
	if blocked, _ := observe.Of(n).Blocked(); len(blocked) > 0 && time.Since(blocked[0].Since) > blockedAfter {
		found[incidentKey{kind: blockedCommits}] = incident{since: blocked[0].Since}
	}
	for _, w := range withCrowded(nil, shard.Regions(n), "") {
		found[incidentKey{kind: crowdedEntity, subject: w.About.Type}] = incident{cause: w.Why, since: w.Since, grace: incidentGrace}
	}
	for _, w := range outcomes.Of(n.Component).Waits() {
		found[incidentKey{badOutcomes, w.About.Group, w.What}] = incident{cause: w.Why, since: w.Since, grace: incidentGrace}
	}
	return found
}

// watchIncidents records when incidents begin and end, also while no dashboard is open. It ends with the node.
func (t *timeline) watchIncidents(n *troupe.Node) {
	open, self := map[incidentKey]incident{}, n.ID().Address
	jobs.Job{First: time.Nanosecond, Every: 2 * time.Second, ForCalls: true}.Run(n, func(*jobs.Pass) {
		now, found := time.Now(), currentIncidents(n)
		for _, key := range slices.SortedFunc(maps.Keys(found), incidentKey.compare) {
			one, known := open[key]
			if !known {
				one = found[key]
				one.since = cmp.Or(one.since, now)
				text, _ := key.texts()
				t.addIncident(adminjson.TimelineEntry{At: one.since, Text: fmt.Sprint(self, " ", text), Warning: true})
			}
			if !known && one.cause != "" {
				n.Log().Warn("a problem has begun", slog.String("problem", one.cause))
			}
			one.seen, one.diagnosis = now, cmp.Or(found[key].diagnosis, one.diagnosis)
			open[key] = one
		}
		for _, key := range slices.SortedFunc(maps.Keys(open), incidentKey.compare) {
			if one, end := open[key], now.Add(-open[key].grace); end.After(one.seen) {
				_, text := key.texts()
				ended := fmt.Sprintf("%s %s, after %v", self, text, end.Sub(one.since).Round(time.Second))
				if one.diagnosis != "" {
					ended += "; the cause was: " + one.diagnosis
				}
				t.addIncident(adminjson.TimelineEntry{At: end, Text: ended})
				delete(open, key)
			}
		}
	})
}

func (t *timeline) addIncident(e adminjson.TimelineEntry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.incidents = last(append(t.incidents, e), maxIncidents)
}
