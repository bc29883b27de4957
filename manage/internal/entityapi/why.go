package entityapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/operations/inventory"
	"github.com/troupe-go/troupe/internal/storage/outage"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/report"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/manage/internal/workapi"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/workflow"
)

// Why explains where one entity is, and what it waits for.
type Why struct {
	Cluster display.Namer
	Region  func(typeName string) (shard.Region, error)
	Full    *troupe.Node // nil in tests that have only regions
}

// entityWhyOf converts the nodes' accounts of an entity to their JSON form.
func entityWhyOf(n display.Namer, w shard.Why) adminjson.EntityWhy[display.Wait] {
	uri := display.URIOf(n)
	doc := adminjson.EntityWhy[display.Wait]{
		Type: w.Type, ID: w.ID, Shard: w.Shard, At: display.Stamp(w.At), Problem: w.Problem, Idle: w.Idle,
		Accounts: make([]adminjson.Account[display.Wait], 0, len(w.Accounts)),
	}
	if !w.Home.IsZero() {
		doc.Home = uri(w.Home.Address)
	}
	for _, a := range w.Accounts {
		told := adminjson.Account[display.Wait]{Node: uri(a.Node.Address), Part: a.Part, State: a.State, Waits: display.WaitsOf(n, a.Waits)}
		if a.Err != nil {
			told.Error = a.Err.Error()
		}
		doc.Accounts = append(doc.Accounts, told)
	}
	return doc
}

// Serve answers with where the entity of ?type= and ?id= is and what it waits for, as JSON or as
// text.
func (x Why) Serve(w http.ResponseWriter, r *http.Request) {
	typeName, id := r.URL.Query().Get("type"), r.URL.Query().Get("id")
	if typeName == "" || id == "" {
		web.WriteMessage(w, http.StatusBadRequest, "Name both the type and the id of an entity: ?type=TYPE&id=ID")
		return
	}
	n := x.Full
	undeclared := undeclaredWaits(n, typeName)
	var why shard.Why
	var stored storedFacts
	if undeclared != nil && report.ManagerOf(n, typeName) == nil {
		why = shard.Why{Type: typeName, ID: id, At: time.Now(), Accounts: []shard.Account{{Node: n.ID(), Part: "asked"}}}
		stored.undeclared = true
	} else {
		region, err := x.Region(typeName)
		if err != nil {
			web.WriteError(w, err)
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
	doc := entityWhyOf(x.Cluster, why)
	doc.Inventory = stored.inventory
	doc.Summary = stored.summary(why)
	if !web.PrefersText(r.Header.Get("Accept")) {
		web.WriteJSON(w, http.StatusOK, doc)
		return
	}
	text := why.String()
	if _, accounts, _ := strings.Cut(text, "\n"); doc.Summary != "" {
		text = fmt.Sprintf("%s/%s: %s\n%s", why.Type, printable.ID(why.ID), doc.Summary, accounts)
	}
	web.WriteText(w, http.StatusOK, text)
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

// summary returns one sentence about the entity, or "" if the accounts say all that is known.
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

// addEntityWaits adds the entity's own waits to those of its shard. It activates no entity, except that of a
// running run without a running step.
func addEntityWaits(ctx context.Context, n *troupe.Node, why *shard.Why) storedFacts {
	view, asked := n.View(), make(chan []report.Answer[report.EntityReport], 1)
	go func() { asked <- report.AskAboutEntity(ctx, n, view, why.Type, why.ID) }()
	limited, cancel := context.WithTimeout(ctx, report.Timeout)
	defer cancel()
	m := report.ManagerOf(n, why.Type)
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
		executing = append(executing, reports[i].Value.Executing...)
		// The stored run has the failing steps too.
		reports[i].Value.Waits = slices.DeleteFunc(reports[i].Value.Waits, func(w troupe.Wait) bool { return w.What == listing.WaitWorkflow })
	}
	if len(executing) == 0 {
		detail = workapi.WithHostView(ctx, m, why.ID, detail)
	}
	if err == nil {
		*own = append(*own, workapi.RunWaits(m.Name(), detail, executing)...)
		*own = append(*own, calleeWaits(limited, n, detail)...)
	} else if !errors.Is(err, workflow.ErrNotFound) {
		*own = append(*own, troupe.Wait{What: member.WaitStore, Why: "the run cannot be read: " + printable.Text(err.Error())})
	}
	v, _ := newStoredReader(n, why.Type, why.ID).inventory().Read(limited, storedItems) // an outage is reported above
	*own = append(*own, inventoryWaits(n, v)...)
	addReportedWaits(why, view, reports)
	return storedFacts{empty: errors.Is(err, workflow.ErrNotFound), status: detail.Status, cause: detail.Error}
}

// addReportedWaits adds each member's waits to its account. It moves their times from that member's
// clock to this node's.
func addReportedWaits(why *shard.Why, view *troupe.View, reports []report.Answer[report.EntityReport]) {
	for i, answer := range reports {
		r := answer.Value
		node, waits := view.Members[i].ID, r.Waits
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

// handlerWaits returns a wait if the entity's host has found it busy with one message for too long.
func handlerWaits(why *shard.Why, host report.EntityReport) (waits []troupe.Wait) {
	for _, e := range host.Slow {
		if e.Message != observe.LockLabel.String() { // A lock has its own entry.
			waits = append(waits, troupe.Wait{
				What: shard.WaitHandler, Why: "the entity is still handling " + cmp.Or(e.Message, "its start"),
				Since: why.At.Add(e.Since.Sub(host.At)), Act: "if it lasts, find the blocking call in a goroutine dump",
			})
		}
	}
	return waits
}

// failingWaits returns the wait of an entity whose first message is being retried, or nil.
func failingWaits(ctx context.Context, n *troupe.Node, typ, id string) []troupe.Wait {
	m, err := inbox.Of(n).Failing(ctx, typ, id)
	if err != nil { // /why reports an outage of the store
		return nil
	}
	return []troupe.Wait{{
		What: outage.WaitInbox, Since: time.UnixMicro(max(m.Sent, m.Due)), About: member.About{Type: typ, ID: id, Actions: []string{"SetAside"}},
		Why: fmt.Sprintf("the durable messages of %s %s wait for the first, which is being retried: %.300q",
			printable.Text(typ), printable.Quote(id), withoutKey(inbox.LastError(&m), m.Key)),
		Act: "mend the cause, and they run in order; or give that message up with: troupe dead-letters set-aside " + printable.Text(typ) + " ID",
	}}
}

// calleeWaits returns the failingWaits of the first entities whose answers a run awaits.
func calleeWaits(ctx context.Context, n *troupe.Node, run workflow.Detail) (waits []troupe.Wait) {
	const atMost = 10
	calls := slices.DeleteFunc(slices.Clone(run.Steps), func(s workflow.StepDetail) bool { return s.Kind != workflow.KindCall || !s.Ended.IsZero() })
	for _, s := range calls[:min(len(calls), atMost)] {
		waits = append(waits, failingWaits(ctx, n, strings.TrimSuffix(s.Target, "/"+printable.ID(s.TargetID)), s.TargetID)...)
	}
	return waits
}

// inventoryWaits returns the entries of /why for an entity's dead letters. It shows no argument,
// because /why needs no token.
func inventoryWaits(n *troupe.Node, v inventory.Inventory) (waits []troupe.Wait) {
	for _, m := range v.DeadLetters.Items {
		waits = append(waits, troupe.Wait{
			What: inbox.WaitDeadLetter, Since: inbox.GivenUp(&m), About: member.About{Type: m.Type, Actions: []string{"Retry", "Discard"}},
			Why: fmt.Sprintf("message %s is dead letter %d: %.300q", printable.Quote(inbox.Of(n).Name(&m)), m.ID, publicError(&m)),
			Act: fmt.Sprint("mend the cause, and then run: troupe dead-letters retry ", m.ID),
		})
	}
	if v.DeadLetters.More {
		waits = append(waits, troupe.Wait{
			What: listing.WaitPending, Why: "the entity may have more dead letters", Act: "list them with: troupe dead-letters --type TYPE --entity ID",
		})
	}
	return waits
}

// inventoryText counts the parts that an entity has, or returns "".
func inventoryText(v inventory.Inventory) string {
	var parts []string
	names := []string{"reminders", "pending or delayed messages", "open tasks or requests", "dead letters"}
	for i, l := range []inventory.List{v.Reminders, v.Messages, v.Tasks, v.DeadLetters} {
		if l.More {
			parts = append(parts, fmt.Sprintf("%s: %d or more", names[i], len(l.Items)))
		} else if len(l.Items) > 0 {
			parts = append(parts, fmt.Sprintf("%s: %d", names[i], len(l.Items)))
		}
	}
	return strings.Join(parts, "; ")
}
