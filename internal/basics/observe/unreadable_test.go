package observe

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestUnreadableCountsTheReportsThatItLeavesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var u Unreadable
		for _, c := range []struct {
			entities, shown int
			ending          string
		}{{23, 20, "left out: 3"}, {2, 2, "damaged"}} {
			for i := range c.entities {
				u.Note("account", fmt.Sprint(i), errors.New("damaged"))
			}
			waits := u.Waits()
			if len(waits) != c.shown || !strings.HasSuffix(waits[c.shown-1].Why, c.ending) {
				t.Errorf("%d entities: %v", c.entities, waits)
			}
			time.Sleep(unreadableShown + time.Second)
		}
	})
}
