package jobs

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	maxCountAge = time.Hour
	// changedPausePerRow spaces out the counts of rows that keep changing: 100,000 are counted every 30 s.
	changedPausePerRow = 300 * time.Microsecond
)

// A Count is a number of stored rows, by group. Each node counts a few rows itself. Many are counted by
// the node that has changed them, or after their [Interval], and the others read its result.
type Count struct {
	changed atomic.Bool

	last  tally
	known bool // last is set
}

type tally struct {
	Groups map[string]int
	At     time.Time
}

func (t tally) rows() (sum int) {
	for _, n := range t.Groups {
		sum += n
	}
	return sum
}

func (t tally) isLarge() bool { return t.rows() > FewRows }

func (t tally) isValid(now time.Time, changed bool) bool {
	lifetime := Interval(t.rows(), 0, maxCountAge)
	if changed {
		lifetime = time.Duration(t.rows()) * changedPausePerRow
	}
	return t.isLarge() && now.Sub(t.At).Abs() < lifetime // another node's clock may be ahead
}

// Invalidate records that this node has added or removed rows. Any goroutine may call it.
func (c *Count) Invalidate() { c.changed.Store(true) }

// IsInvalid reports whether a change has yet to be counted.
func (c *Count) IsInvalid() bool { return c.changed.Load() }

// Read returns the numbers, and calls count if necessary. After an error it returns the previous ones.
func (c *Count) Read(p *Pass, key string, count func(context.Context) (map[string]int, error)) (map[string]int, error) {
	checkpoint := Checkpoint{Key: key}
	var shared tally
	if !c.known || c.last.isLarge() {
		if err := checkpoint.Load(p, &shared); err != nil {
			return c.last.Groups, err
		}
	}
	if shared.isValid(time.Now(), c.IsInvalid()) {
		c.last, c.known = shared, true
		return shared.Groups, nil
	}
	changed, fresh := c.changed.Swap(false), tally{At: time.Now()}
	err := p.Query(func(ctx context.Context) (_ int, err error) {
		fresh.Groups, err = count(ctx)
		return fresh.rows(), err
	})
	if err == nil {
		c.last, c.known = fresh, true
	}
	published := err == nil
	if published && (fresh.isLarge() || shared.isLarge()) {
		published = checkpoint.Save(p, fresh) == nil
	}
	if changed && !published {
		c.Invalidate()
	}
	return c.last.Groups, err
}
