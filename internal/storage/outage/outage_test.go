package outage

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/store"
)

func TestFirst(t *testing.T) {
	var (
		standby    = Wait("no standby", "start it", time.Time{})
		refused    = Wait("connection refused", "restore it", time.Time{})
		commit     = member.Wait{What: "commit", Why: "the commit of a is not done"}
		membership = member.Wait{What: "store", Why: "cannot update the membership"}
		paused     = member.Wait{What: "store", Why: member.PausedForLease}
		inbox      = member.Wait{What: "inbox", Why: "3 durable messages are pending"}
		worker     = member.Wait{What: "projection", Why: "worker 0 is failing: " + store.ErrUnknown.Error()}
		steps      = member.Wait{What: "workflow", Why: "1 steps cannot store their progress"}
		handler    = member.Wait{What: "projection", Why: "totals is failing: division by zero"}
	)
	for _, c := range []struct{ waits, want []member.Wait }{
		{nil, nil},
		{[]member.Wait{commit, membership, worker}, []member.Wait{commit, membership, worker}},
		{[]member.Wait{membership, commit, commit, handler, worker, refused, inbox, steps}, []member.Wait{refused, handler}},
		{[]member.Wait{paused, standby, commit, refused}, []member.Wait{standby, paused}},
	} {
		if got := First(c.waits); !slices.EqualFunc(got, c.want, func(a, b member.Wait) bool { return a.Why == b.Why }) {
			t.Errorf("First(%v) = %v, want %v", c.waits, got, c.want)
		}
	}
}
