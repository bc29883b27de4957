package shard

import (
	"cmp"
	"fmt"
	"maps"
	"sync"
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
	// An entity is crowded once its calls have been late for crowdedAfter, and its score has reached crowdedScore.
	// Each such call adds 1 to the score, and each second takes 1 away. A slow entity answers few calls, so a call
	// also adds scorePerSecond for the time that it has run.
	scorePerSecond = 3
	crowdedAfter   = 5 * time.Second
	crowdedScore   = 10
	maxScore       = 60

	// An idle entity stays crowded for this long after its last late call. Callers that time out together often return
	// together, and the entity is idle in between.
	crowdedWhileIdle = 6 * time.Second

	maxCrowded = 256    // entities whose scores are kept
	maxCounted = 10_000 // messages of one mailbox, which is locked meanwhile
)

// expiries finds the entities whose callers keep giving up, or come close to that, after a wait in the mailbox.
type expiries struct {
	mu    sync.Mutex
	byID  map[string]expiredCalls
	swept time.Time
}

type expiredCalls struct {
	first, last time.Time
	count       int
	score       float64 // at the time last
}

func (e expiredCalls) scoreAt(now time.Time) float64 {
	return max(0, e.score-now.Sub(e.last).Seconds())
}

func (all *expiries) add(id string, ran time.Duration, now time.Time) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byID == nil {
		all.byID = map[string]expiredCalls{}
	}
	if now.Sub(all.swept) >= time.Second {
		maps.DeleteFunc(all.byID, func(_ string, e expiredCalls) bool { return e.scoreAt(now) == 0 })
		all.swept = now
	}
	e, known := all.byID[id]
	if known || len(all.byID) < maxCrowded {
		all.byID[id] = expiredCalls{cmp.Or(e.first, now), now, e.count + 1, min(e.scoreAt(now)+1+scorePerSecond*ran.Seconds(), maxScore)}
	}
}

func (all *expiries) crowded(now time.Time) map[string]expiredCalls {
	all.mu.Lock()
	defer all.mu.Unlock()
	found := maps.Clone(all.byID)
	maps.DeleteFunc(found, func(_ string, e expiredCalls) bool {
		return e.scoreAt(now) < crowdedScore || e.last.Sub(e.first) < crowdedAfter
	})
	return found
}

// Crowded returns a wait for each entity whose callers keep giving up. Package manage finds this method and the
// next by a type assertion.
func (m *monitor) Crowded() (waits []troupe.Wait) {
	found := m.expiries.crowded(time.Now())
	for _, id := range sorting.Keys(found) {
		queued := 0
		if cell := m.busyCell(id); cell != nil {
			queued = cell.Queued()
		} else if time.Since(found[id].last) > crowdedWhileIdle { // it has caught up
			continue
		}
		waits = append(waits, troupe.Wait{
			What: observe.WaitOverload, Since: found[id].first, About: member.About{Type: m.r.typ.Name, ID: id, Held: queued, Group: "mailbox " + id},
			Why: fmt.Sprintf("%s/%s gets more calls than it can answer in time; %d callers have given up or waited for over half of their time",
				m.r.typ.Name, printable.ID(id), found[id].count),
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
