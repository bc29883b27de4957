package inventory

import (
	"bytes"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/store/driver"
)

// MaxRestored is the most reminders of one entity that a restore compares.
const MaxRestored = 10_000

// A ReminderPlan makes an entity's reminders equal to those in a backup.
type ReminderPlan struct {
	Set         []console.Reminder
	Cancel      []string
	Differences []string // one sentence for each
}

// PlanReminders compares the application's reminders. Troupe's own, such as that of an expiry,
// follow from the state.
func PlanReminders(current, backup []driver.Message) (p ReminderPlan) {
	now, then := byName(current), byName(backup)
	all := maps.Clone(now)
	maps.Copy(all, then)
	for _, name := range sorting.Keys(all) {
		have, want := now[name], then[name]
		from, to := scheduleOf(have), scheduleOf(want)
		if from == to && bytes.Equal(have.Data, want.Data) {
			continue
		} else if from == to {
			to += ", with another method or argument"
		}
		p.Differences = append(p.Differences, fmt.Sprintf("reminder %q: %s -> %s", name, from, to))
		if want.Reminder == "" {
			p.Cancel = append(p.Cancel, name)
			continue
		}
		p.Set = append(p.Set, console.Reminder{Name: name, Due: inbox.Scheduled(&want), Repeat: want.Repeat, Data: want.Data})
	}
	return p
}

func byName(reminders []driver.Message) map[string]driver.Message {
	named := map[string]driver.Message{}
	for _, m := range reminders {
		if m.Reminder != "" && !strings.HasPrefix(m.Reminder, "troupe.") && !inbox.IsParked(&m) {
			named[m.Reminder] = m
		}
	}
	return named
}

func scheduleOf(m driver.Message) string {
	if m.Reminder == "" {
		return "(none)"
	}
	return strings.TrimSpace("due " + time.UnixMicro(inbox.Scheduled(&m)).UTC().Format(time.RFC3339) + " " + m.Repeat)
}
