package shard

import (
	"fmt"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

const (
	// An idle entity stays crowded for this long after its last late call. Callers that time out together often return
	// together, and the entity is idle in between.
	crowdedWhileIdle = 6 * time.Second

	maxCounted = 10_000 // messages of one mailbox, which is locked meanwhile
)

// Crowded returns a wait for each entity whose callers keep giving up. Package manage finds this method and the
// next by a type assertion.
func (m *monitor) Crowded() (waits []troupe.Wait) {
	found := m.expiries.Crowded(time.Now())
	for _, id := range sorting.Keys(found) {
		queued := 0
		if cell := m.busyCell(id); cell != nil {
			queued = cell.Queued()
		} else if time.Since(found[id].Last) > crowdedWhileIdle { // it has caught up
			continue
		}
		waits = append(waits, troupe.Wait{
			What: observe.WaitOverload, Since: found[id].First, About: member.About{Type: m.r.typ.Name, ID: id, Held: queued, Group: "mailbox " + id},
			Why: fmt.Sprintf("%s/%s gets more calls than it can answer in time; %d callers have given up or waited for over half of their time",
				m.r.typ.Name, printable.ID(id), found[id].Count),
			Act: "make its methods quicker, move slow work to a task, or split the entity",
		})
	}
	return waits
}

// QueueOf counts the messages in an entity's mailbox by their method or type.
func (m *monitor) QueueOf(id string) map[string]int {
	cell := m.busyCell(id)
	if cell == nil {
		return nil
	}
	var messages []any
	mailboxOf(cell).Mailbox(func(queued extension.Message) bool {
		messages = append(messages, queued.Value)
		return len(messages) < maxCounted
	})
	byMethod := map[string]int{}
	for _, queued := range messages {
		byMethod[observe.NameOf(queued)]++
	}
	return byMethod
}

// busyCell returns nil unless an entity is starting or handling a message on this node.
func (m *monitor) busyCell(id string) *cell.Core {
	e := m.r.hosts.Find(id)
	if e == nil {
		return nil
	}
	cell := e.Cell()
	if cell == nil {
		return nil
	}
	if _, _, busy := cell.Working(); !busy {
		return nil
	}
	return cell
}
