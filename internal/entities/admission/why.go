package admission

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/overload"
	"github.com/troupe-go/troupe/internal/basics/printable"
)

const (
	reportAfter  = time.Second
	maxMailboxes = 5 // in one report

	checkDatabase = "check the database; if it is healthy and this lasts, give it more capacity"
)

// A reporter describes a controller's queues for /why.
type reporter struct{ *Controller }

func (r reporter) waits() []member.Wait {
	overloaded := r.waste.overloaded()
	all := append(r.storeWaits(overloaded), r.startWaits()...)
	mailboxes := slices.DeleteFunc(overloaded, isStore)
	for _, o := range mailboxes[:min(len(mailboxes), maxMailboxes)] {
		all = append(all, r.mailboxWait(o))
	}
	if more := len(mailboxes) - maxMailboxes; more > 0 {
		all[len(all)-1].Why += fmt.Sprintf("; %d more mailboxes of the type are overloaded", more)
	}
	return all
}

func (r reporter) entityWaits(typ, id string) []member.Wait {
	if typ != r.typ {
		return nil
	}
	overloaded := r.waste.overloaded()
	all := append(r.storeWaits(overloaded), r.startWaits()...)
	for _, o := range overloaded {
		if o.Entity == id && !isStore(o) {
			all = append(all, r.mailboxWait(o))
		}
	}
	return all
}

func isStore(o overload.Overload) bool { return o.Queue == overload.Queue{} }

func (r reporter) mailboxWait(o overload.Overload) member.Wait {
	return member.Wait{
		About: member.About{Type: r.typ, ID: o.Entity, Group: "mailbox " + o.Entity},
		What:  observe.WaitOverload, Since: o.Since, Act: "make its methods quicker, move slow work to a task, or split the entity",
		Why: fmt.Sprintf("the mailbox of %s/%s gets more calls than the entity can answer in time%s", r.typ, printable.ID(o.Entity), refusals(o)),
	}
}

// storeWaits reports the queue for the store if it refuses calls, or if work has waited in it for long.
func (r reporter) storeWaits(overloaded []overload.Overload) []member.Wait {
	w := member.Wait{What: observe.WaitOverload, Since: r.Store.oldest(), Act: checkDatabase}
	w.Why = fmt.Sprintf("%d calls and %d stored messages of type %s %s", r.meter.WaitingCalls.Load(), r.meter.WaitingStored.Load(), r.typ, observe.WaitForDatabase)
	w.About = member.About{Type: r.typ, Held: int(r.meter.WaitingCalls.Load() + r.meter.WaitingStored.Load())}
	if i := slices.IndexFunc(overloaded, isStore); i >= 0 {
		w.Since = overloaded[i].Since
		w.Why += refusals(overloaded[i])
	} else if w.Since.IsZero() || time.Since(w.Since) < reportAfter {
		return nil
	}
	for _, top := range r.Store.busiest.Top(1) {
		w.About.ID = top.ID
		w.Why += fmt.Sprintf("; the busiest entity is %s/%s", r.typ, printable.ID(top.ID))
	}
	return []member.Wait{w}
}

// startWaits reports a workflow whose starts are paced.
func (r reporter) startWaits() []member.Wait {
	since := r.Store.starts.pacedSince()
	if since.IsZero() {
		return nil
	}
	why := fmt.Sprintf("starts of workflow %q are delayed or refused, because the database has kept its begun runs waiting", strings.TrimPrefix(r.typ, RunPrefix))
	return []member.Wait{{What: observe.WaitOverload, Since: since, Why: why, Act: checkDatabase, About: member.About{Type: r.typ}}}
}

func refusals(o overload.Overload) string {
	return fmt.Sprintf("; %d calls were refused, after waiting for about %v", o.Refused, o.MaxWait.Round(time.Millisecond))
}
