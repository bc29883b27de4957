package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/storage/outage"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

// entityWhyOf builds the response.
func entityWhyOf(n namer, w shard.Why) adminjson.EntityWhy[Wait] {
	uri := uriOf(n)
	doc := adminjson.EntityWhy[Wait]{
		Type: w.Type, ID: w.ID, Shard: w.Shard, At: stamp(w.At), Problem: w.Problem, Idle: w.Idle,
		Accounts: make([]adminjson.Account[Wait], 0, len(w.Accounts)),
	}
	if !w.Home.IsZero() {
		doc.Home = uri(w.Home.Address)
	}
	for _, a := range w.Accounts {
		told := adminjson.Account[Wait]{Node: uri(a.Node.Address), Part: a.Part, State: a.State, Waits: waitsOf(n, a.Waits)}
		if a.Err != nil {
			told.Error = a.Err.Error()
		}
		doc.Accounts = append(doc.Accounts, told)
	}
	return doc
}

func (h *handler) entityWhy(w http.ResponseWriter, r *http.Request, typeName, id string) {
	if typeName == "" || id == "" {
		writeMessage(w, http.StatusBadRequest, "Name both the type and the id of an entity: ?type=TYPE&id=ID")
		return
	}
	n, _ := h.node.(*troupe.Node)
	undeclared := undeclaredWaits(n, typeName)
	var why shard.Why
	var stored storedFacts
	if undeclared != nil && managerOf(n, typeName) == nil {
		why = shard.Why{Type: typeName, ID: id, At: time.Now(), Accounts: []shard.Account{{Node: n.ID(), Part: "asked"}}}
		stored.undeclared = true
	} else {
		region, err := h.region(typeName)
		if err != nil {
			writeError(w, err)
			return
		}
		why = region.Why(r.Context(), id)
	}
	if n != nil && why.Problem == "" && !stored.undeclared {
		stored = addEntityWaits(r.Context(), n, &why)
	}
	if undeclared != nil && why.Problem == "" && !stored.empty && !stored.status.Finished() {
		why.Accounts[0].Waits = append(why.Accounts[0].Waits, undeclared...)
	}
	doc := entityWhyOf(h.node, why)
	doc.Inventory = stored.inventory
	if doc.Summary = stored.summary(why); !prefersText(r.Header.Get("Accept")) {
		writeJSON(w, http.StatusOK, doc)
		return
	}
	text := why.String()
	if _, accounts, _ := strings.Cut(text, "\n"); doc.Summary != "" {
		text = fmt.Sprintf("%s/%s: %s\n%s", why.Type, printable.ID(why.ID), doc.Summary, accounts)
	}
	writeText(w, http.StatusOK, text)
}

// undeclaredWaits returns the wait of a run whose workflow no member declares, or nil. n may be nil.
func undeclaredWaits(n *troupe.Node, typeName string) []troupe.Wait {
	name, isWorkflow := strings.CutPrefix(typeName, workflow.TypePrefix)
	if n == nil || !isWorkflow || !listing.Undeclared(n)[name] {
		return nil
	}
	return []troupe.Wait{{
		What: workflow.WaitUndeclared, Why: fmt.Sprintf("no member declares workflow %s, so none of its runs goes on", printable.Quote(name)),
		Act:   "declare it again under that name, or end the run; to see it, run: troupe workflows show " + printable.Text(name) + " ID",
		About: member.About{Type: typeName, Actions: []string{"Terminate"}},
	}}
}

// storedFacts is what the store says about an entity. It is zero if that is not known.
type storedFacts struct {
	empty  bool
	status workflow.Status // of a run
	cause  string          // the run's error

	inventory  string
	undeclared bool // it was not read, because this node lacks its workflow
}

// summary returns EntityWhy.Summary.
func (f storedFacts) summary(w shard.Why) string {
	place := "its shard " + w.Shard + " is on " + w.Home.Address.String()
	if w.Home.IsZero() {
		place = "no node reports its shard " + w.Shard
	}
	switch {
	case f.undeclared:
		return "its workflow is not declared"
	case f.empty && w.Idle:
		return "nothing is stored or active under this ID"
	case f.empty && w.Home.IsZero():
		return "nothing is stored under this ID, and no node reports it as active"
	case f.empty:
		return "nothing is stored under this ID; " + place
	case f.status == workflow.Succeeded, f.status == workflow.Failed:
		return "the run has " + string(f.status)
	case f.status == workflow.Terminated:
		return "the run was terminated" + printable.Text(strings.TrimPrefix(f.cause, workflow.ErrTerminated.Error()))
	case f.status != "" && f.status != workflow.Running && w.Idle:
		return "the run is " + string(f.status) + ", and not in memory"
	case f.status != "":
		return "the run is " + string(f.status) + "; " + place
	}
	return ""
}

// askMembers returns a report for each member. That of an unreachable member is empty.
func askMembers(ctx context.Context, n *troupe.Node, view *troupe.View, q reportRequest) []report {
	reports := make([]report, len(view.Members))
	var asked sync.WaitGroup
	for i, m := range view.Members {
		if m.ID == view.Self || view.Reachable(m.ID) {
			asked.Go(func() { reports[i] = askReport(ctx, n, m.ID, q) })
		}
	}
	asked.Wait()
	return reports
}

// addEntityWaits adds the entity's own waits to those of its shard. It activates no entity, except that of a
// running run without a running step.
func addEntityWaits(ctx context.Context, n *troupe.Node, why *shard.Why) storedFacts {
	view, asked := n.View(), make(chan []report, 1)
	go func() { asked <- askMembers(ctx, n, view, reportRequest{Type: why.Type, Entity: []byte(why.ID)}) }() // any may run its tasks or steps
	limited, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	m := managerOf(n, why.Type)
	if m == nil {
		reader := newStoredReader(n, why.Type, why.ID)
		var facts storedFacts
		why.Accounts[0].Waits = append(why.Accounts[0].Waits, failingWaits(limited, n, why.Type, why.ID)...)
		why.Accounts[0].Waits = append(why.Accounts[0].Waits, inbox.Of(n).ReminderWaitsOf(limited, why.Type, why.ID)...)
		facts.empty = reader.typ != nil // a type of package shard may keep its data anywhere
		if reader.typ == nil || reader.typ.Durable {
			h, v, err := reader.survey(limited)
			facts.empty = facts.empty && err == nil && h.Head == h.Snapshot.Origin && v.Empty()
			facts.inventory = inventoryText(v)
			why.Accounts[0].Waits = append(why.Accounts[0].Waits, inventoryWaits(n, v)...)
		}
		addReportedWaits(why, view, <-asked)
		return facts
	}
	detail, err := m.Inspect(limited, why.ID)
	reports, own := <-asked, &why.Accounts[0].Waits
	var executing []workflow.StepInfo
	for i := 0; err == nil && i < len(reports); i++ {
		executing = append(executing, reports[i].Executing...)
		// The stored run has the failing steps too.
		reports[i].EntityWaits = slices.DeleteFunc(reports[i].EntityWaits, func(w troupe.Wait) bool { return w.What == listing.WaitWorkflow })
	}
	if len(executing) == 0 {
		detail = withHostView(ctx, m, why.ID, detail)
	}
	if err == nil {
		*own = append(*own, runWaits(m.Name(), detail, executing)...)
		*own = append(*own, calleeWaits(limited, n, detail)...)
	} else if !errors.Is(err, workflow.ErrNotFound) {
		*own = append(*own, troupe.Wait{What: member.WaitStore, Why: "the run cannot be read: " + printable.Text(err.Error())})
	}
	v, _ := newStoredReader(n, why.Type, why.ID).inventory().Read(limited, storedItems) // an outage is reported above
	*own = append(*own, inventoryWaits(n, v)...)
	addReportedWaits(why, view, reports)
	return storedFacts{empty: errors.Is(err, workflow.ErrNotFound), status: detail.Status, cause: detail.Error}
}

func addReportedWaits(why *shard.Why, view *troupe.View, reports []report) {
	for i, r := range reports {
		node, waits := view.Members[i].ID, r.EntityWaits
		for j := range waits {
			if !waits[j].Since.IsZero() {
				waits[j].Since = why.At.Add(waits[j].Since.Sub(r.At))
			}
		}
		switch inOutage := len(waits) > 0 && outage.Is(waits[0].Why); {
		case node == why.Home && !inOutage: // in an outage, a slow handler waits for the database
			waits = append(handlerWaits(why, r), waits...)
		case inOutage && node != cmp.Or(why.Home, view.Self): // one node says it
			waits = waits[1:]
		}
		if at := slices.IndexFunc(why.Accounts, func(a shard.Account) bool { return a.Node == node }); at >= 0 {
			why.Accounts[at].Waits = append(why.Accounts[at].Waits, waits...)
		} else if len(waits) > 0 {
			why.Accounts = append(why.Accounts, shard.Account{Node: node, Part: "runs", State: "has work of the entity", Waits: waits})
		}
	}
}

func handlerWaits(why *shard.Why, host report) (waits []troupe.Wait) {
	id := string([]rune(why.ID)) // the report is JSON, which replaces bytes that are not UTF-8
	for _, t := range host.Types {
		for _, e := range t.Slow {
			onlyLocked := e.Message == observe.LockLabel.String() // the lock has its own entry
			if t.Name == why.Type && e.ID == id && !onlyLocked {
				waits = append(waits, troupe.Wait{
					What: shard.WaitHandler, Why: "the entity is still handling " + cmp.Or(e.Message, "its start"),
					Since: why.At.Add(e.Since.Sub(host.At)), Act: "if it lasts, find the blocking call in a goroutine dump",
				})
			}
		}
	}
	return waits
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
	if region, ok := regionNamed(shard.Regions(n), typ); ok {
		waits = append(withCrowded(waits, []shard.Region{region}, id), queueWaits(region, id)...)
	}
	declared := console.Find(n.Component, typ)
	if managerOf(n, typ) == nil && (declared == nil || !declared.Durable) {
		return waits
	}
	outages, _ := outage.Diagnosis(n.Store())
	return outage.First(append(outages, waits...))
}

// queueWaits describes a long mailbox by method.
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

// troubles are what the types of a node wait for, for longer than they may, among
// the waits of the node.
func troubles(regions []shard.Region) (waits []member.Wait) {
	for _, t := range shardhook.OverdueWaits(regions) {
		w := t.Wait
		if w.About.ID != "" { // the other waits concern the placement of shards
			w.About.Type = t.Type
		}
		w.Why = "entity type " + t.Type + shardNamed(t.Shard) + ": " + w.Why
		waits = append(waits, w)
	}
	return waits
}

func shardNamed(shard string) string {
	if shard == "" {
		return ""
	}
	return ", shard " + shard
}
