package precheck

import (
	"context"
	"errors"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/storage/markertime"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

// ownType matches the types with which Troupe implements its features.
var ownType = regexp.MustCompile(`^(task|workflow|stream|limit|troupe)\.`)

var errNotJoined = errors.New("the build does not join this type")

// checkMessages first reads the markers of runs and tasks, which are due after markertime.First. All those
// with one due time have the same type and status, so it leaves out the rest once one of them fits.
func (c *checker) checkMessages(ctx context.Context) error {
	p := c.report.begin(kindMessages, "", "declare the method again, or its name as an alias, until this work has ended")
	never, began := markertime.First, time.Now()
	for _, span := range [][2]int64{{never + 1, math.MaxInt64}, {0, never}} {
		for after := (driver.Position{Due: span[0]}); !p.More; p.More = time.Since(began) > scanLimit {
			reading, cancel := context.WithTimeout(ctx, itemLimit)
			page, err := c.db.Messages(reading, c.node.Name(), after, driver.MaxPage)
			cancel()
			page = slices.DeleteFunc(page, func(m driver.Message) bool { return m.Due > span[1] })
			if err != nil {
				return err
			} else if len(page) == 0 {
				break
			}
			for _, m := range page {
				problem := within(ctx, itemLimit, func(context.Context) error { return c.checkMessage(&m) }) // it calls the codec
				after = m.Position
				if problem == nil && m.Due > never {
					after = driver.Position{Due: m.Due + 1}
					continue
				}
				p.Stored++
				c.report.add(p, m.Type, m.Entity, outcome{problem: problem})
				if errors.Is(problem, errOverdue) { // the time for all messages is nearly used up
					break
				}
			}
			c.progress(p)
		}
	}
	return nil
}

func (c *checker) checkMessage(m *driver.Message) error {
	lacksType, err := inbox.Of(c.node).Check(m)
	switch {
	case c.skips(m.Type):
		return nil
	case lacksType && needsItsType(m) && !c.history.foreign[m.Type]:
		return errNotJoined
	}
	return err
}

// needsItsType reports whether a message stands for work that is left undone without its type. The
// reminders of ended runs, streams and limits do not.
func needsItsType(m *driver.Message) bool {
	if strings.HasPrefix(m.Type, workflow.TypePrefix) {
		marks := func(s runlog.Status) bool { return m.Due == listing.Marker(m.Type, s).UnixMicro() }
		return m.Reminder == "" || marks(runlog.StatusRunning) || marks(runlog.StatusWaiting)
	}
	return strings.HasPrefix(m.Type, inbox.TaskPrefix) || !ownType.MatchString(m.Type)
}
