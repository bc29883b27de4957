package authority

import (
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
)

// A RingGroup makes the rings of one node call the store at the same time, so that it can combine
// their requests.
type RingGroup struct {
	// Origin is the time with which the rings renew and poll in step. It differs between nodes.
	Origin time.Time

	mu       sync.Mutex
	open     int
	releases []<-chan struct{} // closed when done; at most one for each ring
}

func (g *RingGroup) add() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.open++
}

// remove runs a ring's release in the background. A node ends its types one by one, so only the
// last ring waits, for all of them.
func (g *RingGroup) remove(release func()) {
	for _, done := range g.awaited(wake.Go(release)) {
		<-done
	}
}

func (g *RingGroup) awaited(release <-chan struct{}) (all []<-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.open--
	g.releases = append(g.releases, release)
	if g.open == 0 {
		all, g.releases = g.releases, nil
	}
	return all
}
