package postgres

import (
	"sync"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

// credits spare most sends the count of their recipient's backlog. After a count, this store may
// send the entity a small share of the limit without another, if that fits. Only other senders can
// fill the inbox meanwhile, so that share is the most that each store adds to a full one.
type credits struct {
	mu      sync.Mutex
	granted map[recipient]credit
	began   time.Time // all credits end together
}

type credit struct{ counted, spent driver.Backlog }

const (
	creditShare = 64
	creditLife  = time.Second
	maxCredits  = 1 << 12
)

// within reports whether b is at most a share of the limit.
func within(b, limit driver.Backlog, share int) bool {
	return b.Messages <= limit.Messages/share && b.Bytes <= limit.Bytes/share
}

// spend returns those entities, and what the batch adds for them, whose backlog must be counted.
func (c *credits) spend(b *driver.MessageBatch, entities []string, added []driver.Backlog, now time.Time) ([]string, []driver.Backlog) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.began) >= creditLife {
		c.granted, c.began = nil, now
	}
	n := 0
	for i, entity := range entities {
		key := recipient{b.TypeID, entity}
		has, ok := c.granted[key]
		if has.spent = sum(has.spent, added[i]); ok && within(sum(has.counted, has.spent), b.Limit, 1) && within(has.spent, b.Limit, creditShare) {
			c.granted[key] = has
			continue
		}
		delete(c.granted, key)
		entities[n], added[n] = entity, added[i]
		n++
	}
	return entities[:n], added[:n]
}

// grant records the backlogs that were counted before an admitted batch.
func (c *credits) grant(r driver.TypeID, entities []string, added []driver.Backlog, backlogs map[string]driver.Backlog) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.granted == nil {
		c.granted = map[recipient]credit{}
	}
	for i, entity := range entities {
		if len(c.granted) < maxCredits {
			c.granted[recipient{r, entity}] = credit{counted: sum(backlogs[entity], added[i])}
		}
	}
}
