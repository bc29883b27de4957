// Package inventory reads what a store holds for an entity besides its state. The entity's page,
// /why, an erasure and a restore all use it, so they agree on what belongs to an entity.
package inventory

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/storage/markertime"
	"github.com/troupe-go/troupe/store/driver"
)

// OpenPrefix begins the name of the reminder that keeps a task or a request open. It is stored.
const OpenPrefix = "troupe.open:"

// An Inventory lists the parts of one entity.
type Inventory struct {
	Reminders   List // without those that stand for tasks
	Tasks       List // the reminders of its open tasks and requests; see TaskOf
	Messages    List // pending and delayed, in the order of their delivery
	DeadLetters List
}

// A List has the first items of one kind.
type List struct {
	Items []driver.Message
	More  bool // there may be further items
}

func (l *List) add(m driver.Message, limit int) {
	if len(l.Items) < limit {
		l.Items = append(l.Items, m)
	} else {
		l.More = true
	}
}

// Empty reports whether the entity certainly has none of these parts.
func (v Inventory) Empty() bool {
	hasItems := func(l List) bool { return l.More || len(l.Items) > 0 }
	return !slices.ContainsFunc([]List{v.Reminders, v.Tasks, v.Messages, v.DeadLetters}, hasItems)
}

// TaskOf returns the ID and the kind of an item of Inventory.Tasks. A request has no kind.
func TaskOf(reminder driver.Message) (id, kind string) {
	id = strings.TrimPrefix(reminder.Reminder, OpenPrefix)
	kind, _, _ = strings.Cut(id, ":")
	return id, kind
}

// An Entity says where to read. DB is a store or a backup, and the parts that it cannot list are
// taken as empty.
type Entity struct {
	DB      any
	Ring    driver.TypeID
	ID      string
	Orphans Orphans // optional
}

// Orphans searches for the tasks that an entity had started before it was deleted. The result may
// include its later tasks. more reports that the time has run out.
type Orphans interface {
	OrphanedTasks(ctx context.Context, id string, within time.Duration) (ids []string, more bool, err error)
}

// orphanSearch bounds that search in [Entity.Read].
const orphanSearch = 500 * time.Millisecond

// Read returns up to limit items of each kind. It does not activate the entity.
func (e Entity) Read(ctx context.Context, limit int) (v Inventory, _ error) {
	if e.ID == "" || len(e.ID) > driver.MaxKey { // no message can have that recipient
		return v, nil
	}
	var errs [4]error
	v.Reminders, errs[0] = e.Reminders(ctx, limit)
	v.Tasks, errs[1] = e.AllTasks(ctx, limit, orphanSearch)
	v.Messages, errs[2] = e.Messages(ctx, limit)
	v.DeadLetters, errs[3] = e.deadLetters(ctx, limit)
	return v, cmp.Or(errs[:]...)
}

// afterTasks is the first name that sorts after all names with OpenPrefix.
const afterTasks = "troupe.open;"

// Reminders returns only Inventory.Reminders.
func (e Entity) Reminders(ctx context.Context, limit int) (l List, _ error) {
	err := cmp.Or(e.addReminders(ctx, &l, "", OpenPrefix, limit), e.addReminders(ctx, &l, afterTasks, "\xff", limit))
	return l, err
}

// AllTasks returns only Inventory.Tasks. It makes up the reminder of an orphaned task.
func (e Entity) AllTasks(ctx context.Context, limit int, within time.Duration) (List, error) {
	l, err := e.Tasks(ctx, limit)
	if err != nil || l.More || e.Orphans == nil {
		return l, err
	}
	listed := map[string]bool{}
	for _, m := range l.Items {
		listed[m.Reminder] = true
	}
	var ids []string
	ids, l.More, err = e.Orphans.OrphanedTasks(ctx, e.ID, within)
	for _, id := range ids {
		if !listed[OpenPrefix+id] {
			listed[OpenPrefix+id] = true
			l.add(driver.Message{Type: e.Ring.Type, Entity: e.ID, Reminder: OpenPrefix + id}, limit)
		}
	}
	return l, err
}

// Tasks returns the tasks and requests whose results the entity awaits.
func (e Entity) Tasks(ctx context.Context, limit int) (l List, _ error) {
	err := e.addReminders(ctx, &l, OpenPrefix, afterTasks, limit)
	return l, err
}

// addReminders adds the reminders whose names are at least from, and less than to.
func (e Entity) addReminders(ctx context.Context, l *List, from, to string, limit int) error {
	db, ok := e.DB.(interface {
		Reminders(ctx context.Context, r driver.TypeID, entity, from string, limit int) ([]driver.Message, error)
	})
	for ok && !l.More {
		page, err := db.Reminders(ctx, e.Ring, e.ID, from, min(limit+1, driver.MaxPage))
		if err != nil || len(page) == 0 {
			return err
		}
		for _, m := range page {
			if m.Reminder >= to {
				return nil
			}
			l.add(m, limit)
			from = m.Reminder + "\x01" // no name contains a zero byte
		}
	}
	return nil
}

// Messages returns only Inventory.Messages.
func (e Entity) Messages(ctx context.Context, limit int) (l List, _ error) {
	db, ok := e.DB.(interface {
		Receive(ctx context.Context, r driver.TypeID, entities []string, now int64) ([]driver.MessagePage, error)
	})
	if !ok {
		return l, nil
	}
	never := markertime.First
	pages, err := db.Receive(ctx, e.Ring, []string{e.ID}, never-1)
	if err != nil {
		return l, err
	}
	l.More = pages[0].Next != 0 && pages[0].Next < never
	for _, m := range pages[0].Messages {
		if m.Reminder == "" {
			l.add(m, limit)
		}
	}
	return l, nil
}

// letterSearch bounds the search for dead letters, which a store lists only for a whole cluster.
const letterSearch = time.Second

func (e Entity) deadLetters(ctx context.Context, limit int) (l List, _ error) {
	db, ok := e.DB.(driver.Inbox)
	if !ok {
		return l, nil
	}
	counts, err := db.CountDeadLetters(ctx, e.Ring.Cluster)
	if err != nil || counts[e.Ring.Type] == 0 {
		return l, err
	}
	next, err := ScanLetters(ctx, db, e.Ring.Cluster, 0, func(m driver.Message) bool {
		if m.Type == e.Ring.Type && m.Entity == e.ID {
			l.add(m, limit)
		}
		return !l.More
	})
	l.More = next != 0
	return l, err
}

// ScanLetters visits the dead letters after an ID, for about a second or until visit returns false.
// It returns the ID of the last one that it has visited, or 0 if it has reached the end.
func ScanLetters(ctx context.Context, db driver.Inbox, cluster string, after int64, visit func(driver.Message) bool) (next int64, _ error) {
	for began, size := time.Now(), 100; time.Since(began) < letterSearch; size = min(2*size, driver.MaxPage) {
		page, err := db.DeadLetters(ctx, cluster, after, size)
		if err != nil || len(page) == 0 {
			return 0, err
		}
		for _, m := range page {
			after = m.ID
			more := visit(m)
			if !more {
				return after, nil
			}
		}
	}
	return after, nil
}
