package host

import (
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// The functions of this file explain a host to an operator. They need the lock.

// Describe returns the state of h, as the rest of a sentence about its shard.
func Describe(h *Host) string {
	text := fmt.Sprintf("; %d entities", len(h.entities))
	if h.State() == Awaiting {
		text += fmt.Sprintf("; %d messages held until %s has sent its handoff backlog", h.held.Len(), h.previous)
	}
	if !h.IsRunning() {
		text += "; waits for them to end"
	}
	return text
}

// DescribeUnstarted continues that with the entities that wait for their start, or whose Start has failed.
func DescribeUnstarted(h *Host) string {
	return count(h.entities, "in restart backoff", (*Entity).isBackingOff) +
		count(h.entities, "wait for their turn to start", (*Entity).isExpected) + h.failures.describe()
}

// count says how many entities match, and names one. It is empty if none does.
func count(entities []*Entity, what string, match func(*Entity) bool) string {
	n, example := 0, ""
	for _, e := range entities {
		if match(e) {
			n, example = n+1, e.id
		}
	}
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("; %d %s, such as %.80q", n, what, example)
}

// FailedToStart reports whether an entity is among the latest whose Start has failed. h may be nil.
func FailedToStart(h *Host, id string) bool { return h != nil && h.failures.has(id) }

// Waits returns the request about remembered entities that the store has not answered, if there is one. h may be nil.
func Waits(h *Host) []member.Wait {
	if !h.IsRunning() || h.memory == nil {
		return nil
	}
	m := h.memory
	if !m.isQueued {
		return nil
	}
	w := member.Wait{What: member.WaitStore, Since: m.since, Act: "check that the store is reachable"}
	w.Why = "writing the IDs of remembered entities to the store"
	if !m.isLoaded {
		w.Why = "reading the IDs of remembered entities from the store"
	}
	return []member.Wait{w}
}
