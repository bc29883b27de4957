package inbox

import (
	"cmp"
	"context"
	"time"

	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/store/driver"
)

// lateCommit is how long after a dead letter with a higher ID another one may still appear.
const lateCommit = 3 * storeTimeout

// A letterCursor is a job's place among the dead letters. It is stored, so that a new node need not read them all.
type letterCursor struct {
	checkpoint jobs.Checkpoint
	loaded     bool
	saved      int64 // the ID in the checkpoint

	after, next letterMark // where passes begin, and where they will once lateCommit has passed
	since       time.Time  // when next was set
	recent      letterSpan
}

// A letterSpan is a stretch of dead letters that a job has passed, but its cursor not yet. Passes
// skip a long one. If its IDs have gaps, which late commits may fill, the pass that moves the cursor
// reads it again.
type letterSpan struct {
	first int64
	last  letterMark
	count int64
}

func (s *letterSpan) add(m letterMark) {
	if m.ID > s.last.ID {
		s.first, s.last, s.count = cmp.Or(s.first, m.ID), m, s.count+1
	}
}

func (s letterSpan) isLong() bool { return s.count > jobs.FewRows }

func (s letterSpan) hasGaps() bool { return s.last.ID-s.first >= s.count }

// A letterMark identifies a dead letter, even in a copy of the database that has used its ID again.
type letterMark struct{ ID, Sent int64 }

// A letterAction is what a job has done with a dead letter.
type letterAction int

const (
	letterPassed  letterAction = iota // it stays, and the job need not see it again
	letterRemoved                     // it is gone
	letterAwaited                     // the pass ends, and the next one begins with it
)

// walk passes the dead letters after the cursor to visit, until that fails.
func (c *letterCursor) walk(s *Service, p *jobs.Pass, pageSize int, visit func(driver.Message) (letterAction, error)) error {
	if err := c.load(s, p); err != nil {
		return err
	}
	began := time.Now()
	moves := began.Sub(c.since) > lateCommit
	if c.after.ID >= c.recent.last.ID || moves && c.recent.hasGaps() {
		c.recent = letterSpan{}
	}
	passed, err := c.visitLetters(s, p, pageSize, func(dead driver.Message) (letterAction, error) {
		action, err := visit(dead)
		// Later passes do not trust another node's clock, since they have few dead letters to read again.
		if c.since.IsZero() && action == letterPassed && err == nil && isSettled(&dead, began) {
			c.after = letterMark{dead.ID, dead.Sent}
			c.next = c.after
		}
		return action, err
	})
	if err != nil || !moves {
		return err
	}
	c.after, c.next, c.since = c.next, passed, time.Now()
	if passed.ID < c.after.ID {
		c.after = passed
	}
	if c.after.ID-c.saved > jobs.FewRows {
		c.saved = c.after.ID
		_ = c.checkpoint.Load(p, new(letterMark)) // for its revision
		_ = c.checkpoint.Save(p, c.after)         // without it, a new node reads more
	}
	return nil
}

// isSettled reports whether a dead letter is so old that all those with lower IDs were visible at a time.
func isSettled(dead *driver.Message, at time.Time) bool {
	hasNoTime := dead.Error == ErrWithdrawn.Error() || isRequest(dead)
	return !hasNoTime && at.Sub(GivenUp(dead)) > lateCommit
}

// load takes the stored place, if its dead letter still exists.
func (c *letterCursor) load(s *Service, p *jobs.Pass) error {
	if c.loaded {
		return nil
	}
	var mark letterMark
	var page []driver.Message
	err := c.checkpoint.Load(p, &mark)
	if err == nil && mark.ID > 0 {
		page, err = readLetters(s, p, mark.ID-1, 1)
	}
	if len(page) > 0 && mark == (letterMark{page[0].ID, page[0].Sent}) {
		c.after, c.next, c.saved = mark, mark, mark.ID
	}
	c.loaded = err == nil
	return err
}

// visitLetters returns the last dead letter that visit has passed.
func (c *letterCursor) visitLetters(s *Service, p *jobs.Pass, pageSize int, visit func(driver.Message) (letterAction, error)) (letterMark, error) {
	passed, known := c.after, c.recent
	for after := passed.ID; ; {
		skips, limit := known.isLong() && after < known.last.ID, pageSize
		if skips {
			limit = 1
		}
		page, err := readLetters(s, p, after, limit)
		if err != nil || len(page) == 0 {
			return passed, err
		}
		if skips && known.first <= page[0].ID && page[0].ID <= known.last.ID {
			passed, after = known.last, known.last.ID
			continue
		}
		for _, dead := range page {
			action, err := visit(dead)
			if err != nil || action == letterAwaited {
				return passed, err
			}
			if action == letterPassed {
				passed = letterMark{dead.ID, dead.Sent}
				c.recent.add(passed)
			}
			after = dead.ID
		}
	}
}

func readLetters(s *Service, p *jobs.Pass, after int64, limit int) ([]driver.Message, error) {
	return s.page(p, "read dead letters", func(ctx context.Context) ([]driver.Message, error) {
		return s.db.DeadLetters(ctx, s.cluster, after, limit)
	})
}
