package inbox

import (
	"errors"
	"fmt"
	"strings"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/store/driver"
)

// TaskPrefix and a task's name are the entity type of its open tasks. Each of those has a message or a reminder.
const TaskPrefix = "task."

// errNoTask names a method that the type of every task has.
var errNoTask = &UndeclaredError{Name: "claim", Err: errors.New("no member declares the task")}

// orphanedTasks has, by type, the first IDs of the open tasks that no member declares. A declared type has nil.
type orphanedTasks map[string]map[string]bool

// add takes a message of a type that this node lacks.
func (o orphanedTasks) add(s *Service, m driver.Message) {
	_, asked := o[m.Type]
	if !asked && strings.HasPrefix(m.Type, TaskPrefix) && len(o) < maxStoredTypes {
		o[m.Type] = nil
		if !s.Declared(s.ctx, m.Type, errNoTask.Name) {
			o[m.Type] = map[string]bool{}
		}
	}
	if ids := o[m.Type]; ids != nil && len(ids) < driver.MaxPage {
		ids[m.Entity] = true
	}
}

func (o orphanedTasks) findings() (all []finding) {
	for _, typ := range sorting.Keys(o) {
		if ids := sorting.Keys(o[typ]); len(ids) > 0 {
			all = append(all, finding{typ: typ, undeclared: errNoTask, count: len(ids), first: driver.Message{Entity: ids[0]}})
		}
	}
	return all
}

func (f finding) taskWait() troupe.Wait {
	count := fmt.Sprint(f.count)
	if f.count == driver.MaxPage {
		count += " or more"
	}
	return troupe.Wait{
		About: member.About{Type: f.typ, Held: f.count},
		What:  WaitStoredWork, Act: "declare and join it again under that name, beside any new one, until these have ended",
		Why: fmt.Sprintf("no member declares task %q, which has %s open; the first is %.200q", strings.TrimPrefix(f.typ, TaskPrefix), count, f.first.Entity),
	}
}
