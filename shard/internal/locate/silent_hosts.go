package locate

import (
	"maps"
	"slices"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

const (
	reportSilenceAfter = time.Second // a host that is new to the node has answered by then
	// reportSilenceFor keeps the report after the calls have timed out, when an operator looks for it.
	reportSilenceFor = time.Minute
)

// silentHosts has the shards whose owner, as the members report it, does not answer a call-only
// node. It is safe for concurrent use.
type silentHosts struct {
	mu      sync.Mutex
	byShard map[int]silence
}

type silence struct {
	host        troupe.ID
	first, last time.Time // of the lookups that have named it
}

// record takes the result of a lookup.
func (h *silentHosts) record(shard int, host troupe.ID, answers bool, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if answers {
		delete(h.byShard, shard)
		return
	}
	s := h.byShard[shard]
	if s.host != host {
		s = silence{host: host, first: now}
	}
	s.last = now
	if h.byShard == nil {
		h.byShard = map[int]silence{}
	}
	h.byShard[shard] = s
}

// list returns each host once, in order.
func (h *silentHosts) list(hasAnswered func(troupe.ID) bool, now time.Time) (hosts []member.Blocker) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.byShard, func(_ int, s silence) bool { return now.Sub(s.last) > reportSilenceFor || hasAnswered(s.host) })
	for _, s := range h.byShard {
		if s.last.Sub(s.first) >= reportSilenceAfter {
			hosts = append(hosts, member.Blocker{Node: s.host, Why: "hosts a shard that this node has called, and does not answer it"})
		}
	}
	sorting.Func(hosts, func(a, b member.Blocker) int { return a.Node.Compare(b.Node) })
	return slices.CompactFunc(hosts, func(a, b member.Blocker) bool { return a.Node == b.Node })
}
