package manage

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/inventory"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/store/driver"
)

// A shownInventory is the response to GET /entity.
type shownInventory struct {
	adminjson.StoredEntity
	Tasks           []console.Task `json:"tasks"`
	MoreTasks       bool           `json:"moreTasks,omitempty"`
	DeadLetters     []shownLetter  `json:"deadLetters"`
	MoreDeadLetters bool           `json:"moreDeadLetters,omitempty"`
}

func showInventory(ctx context.Context, s storedReader) (doc shownInventory, _ error) {
	v, err := s.inventory().Read(ctx, storedItems)
	if err != nil {
		return doc, err
	}
	doc.Events, doc.Reminders, doc.Messages, doc.DeadLetters = []adminjson.StoredEvent{}, []deliver.Reminder{}, []adminjson.PendingMessage{}, []shownLetter{}
	doc.MoreReminders, doc.MoreMessages, doc.MoreTasks, doc.MoreDeadLetters = v.Reminders.More, v.Messages.More, v.Tasks.More, v.DeadLetters.More
	for _, m := range v.Reminders.Items {
		doc.Reminders = append(doc.Reminders, deliver.Reminder{
			Name: m.Reminder, Method: inbox.Of(s.node).Name(&m), Due: time.UnixMicro(m.Due).UTC(), Repeat: m.Repeat,
			Attempts: m.Attempts, Error: printable.Text(inbox.LastError(&m)),
		})
	}
	for _, m := range v.Messages.Items {
		doc.Messages = append(doc.Messages, s.describe(&m))
	}
	for _, m := range v.DeadLetters.Items {
		l := showLetter(s.node, m, true)
		l.Data = nil // the argument's excerpt is bounded
		doc.DeadLetters = append(doc.DeadLetters, l)
	}
	doc.Tasks, err = readEach(v.Tasks.Items, func(m driver.Message) (console.Task, error) { return showOpenTask(ctx, s.node, m) })
	err = cmp.Or(err, s.addJournal(ctx, &doc.StoredEntity))
	return doc, err
}

func showOpenTask(ctx context.Context, n *troupe.Node, reminder driver.Message) (task console.Task, err error) {
	id, kind := inventory.TaskOf(reminder)
	if kind == "" {
		return showRequest(n, id, reminder), nil
	}
	if tasks, unknown := tasksNamed(n, kind); unknown == nil {
		task, err = describeTask(ctx, tasks, id, true)
	}
	task.ID, task.Status = id, cmp.Or(task.Status, "open") // its start or its result is on the way
	return task, err
}

func showRequest(n *troupe.Node, id string, reminder driver.Message) console.Task {
	var arg any
	if typ := console.Find(n.Component, reminder.Type); typ != nil {
		_, arg = typ.Message(reminder.Data)
	}
	run, _ := arg.(console.AwaitedRun)
	runType, runID, _ := strings.Cut(string(run), "/")
	return console.Task{ID: id, Status: "request", RunType: runType, RunID: url.QueryEscape(runID)}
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
