package txn

import (
	"fmt"
	"maps"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

const (
	waitKind troupe.WaitKind = "transaction"

	reportAfter    = time.Second
	maxReported    = 10
	maxObstacles   = 1024
	forgetObstacle = 3 * time.Second // longer than a wait for a lock and the pause before the next
)

// obstacles remembers the entities at which the transactions of a node keep giving way.
type obstacles struct {
	mu    sync.Mutex
	byKey map[Key]obstacle
}

type obstacle struct {
	first, last time.Time
	why, act    string
	key         Key
}

func (o obstacle) over() bool { return time.Since(o.last) > forgetObstacle }

func (o obstacle) reportable() bool { return !o.over() && o.last.Sub(o.first) >= reportAfter }

func (o obstacle) wait() troupe.Wait { return waitAt(o.key, o.first, o.why, o.act) }

func (all *obstacles) note(k Key, transaction string, s *setback) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byKey == nil || len(all.byKey) >= maxObstacles {
		all.byKey = map[Key]obstacle{}
	}
	o := all.byKey[k]
	if o.over() {
		o.first = time.Now()
	}
	o.last, o.why = time.Now(), fmt.Sprintf("%s waits for %s", transaction, printable.Text(s.String()))
	o.key, o.act = k, ""
	if s.Remedy == awaitDeployment {
		o.act = "finish the deployment, or roll it back"
	}
	all.byKey[k] = o
}

func (all *obstacles) clear(keys []Key) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, k := range keys {
		delete(all.byKey, k)
	}
}

func (all *obstacles) has(k Key) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	o, known := all.byKey[k]
	return known && !o.over()
}

// lasting reports whether giving way to an entity has not helped. Its methods then always wait for others, and a
// transaction gets its turn only by waiting too.
func (all *obstacles) lasting(k Key) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	o, known := all.byKey[k]
	return known && !o.over() && o.last.Sub(o.first) > maxLockWait/2
}

func (all *obstacles) waits() (waits []troupe.Wait) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, o := range sorting.Collect(maps.Values(all.byKey), func(a, b obstacle) int { return a.first.Compare(b.first) }) {
		if o.reportable() && len(waits) < maxReported {
			waits = append(waits, o.wait())
		}
	}
	return waits
}

func (all *obstacles) waitsOf(k Key) []troupe.Wait {
	all.mu.Lock()
	defer all.mu.Unlock()
	if o := all.byKey[k]; o.reportable() {
		return []troupe.Wait{o.wait()}
	}
	return nil
}
