package inbox

import (
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/storage/outage"
)

// WaitDeadLetter is the kind of the entries about messages that could not be handled.
const WaitDeadLetter troupe.WaitKind = "dead letters"

// Drops counts, by reason, the wake-ups and replies that this node did not pass on. They delay a
// message until the next poll but lose none.
func Drops(n *troupe.Node) map[string]uint64 {
	if service := Of(n); service != nil {
		return service.Drops()
	}
	return nil
}

// Problem says why the oldest pending message of a type waits. It is empty if this node does not know.
func (s *Service) Problem(typ string, st *Status) string {
	switch {
	case st.Problem != nil:
		return fmt.Sprintf("%.300v", st.Problem)
	case !s.Delivers(typ) && st.Pending > 0:
		return "the type is not joined on this node"
	}
	return ""
}

// Waits reports a store outage, and the types that refuse sends, have dead letters or have a message that has been
// due for over 30 s. That includes a reminder that keeps failing on this node.
func Waits(n *troupe.Node) (waits []troupe.Wait) {
	const overdue = 30 * time.Second
	s := Of(n)
	if s == nil {
		return nil
	}
	if o := s.Outage(); o != nil {
		waits = append(waits, outage.Wait(o.Err.Error(), "restore the database; the work then resumes by itself", o.Since))
	}
	status := s.Status()
	for _, typ := range sorting.Keys(status) {
		b := status[typ]
		if b.Pending > 0 && time.Since(b.Oldest) > overdue {
			why := fmt.Sprintf("%d durable messages of type %q are pending; the oldest is for %.80q", b.Pending, typ, b.Entity)
			if problem := s.Problem(typ, b); problem != "" {
				why += fmt.Sprintf(": %q", problem)
			}
			waits = append(waits, troupe.Wait{
				About: member.About{Type: typ, ID: b.Entity, Held: b.Pending, Group: "backlog"},
				What:  outage.WaitInbox, Why: why, Since: b.Oldest.UTC(), Act: "mend the cause of the error, or check that a node hosts the type and that no deployment is half finished, and look the entity up with /why?type=TYPE&id=ID",
			})
		}
		if b.DeadLetters > 0 {
			waits = append(waits, troupe.Wait{
				About: member.About{Type: typ, Held: b.DeadLetters, Group: "all", Actions: []string{"Retry", "Discard"}},
				What:  WaitDeadLetter, Why: fmt.Sprintf("%d durable messages of type %q could not be handled", b.DeadLetters, typ),
				Act: "read the errors with troupe dead-letters or at /dead-letters, then retry or discard them, by ID or with --type",
			})
		}
	}
	return slices.Concat(waits, s.ReminderWaits(), s.RefusalWaits())
}
