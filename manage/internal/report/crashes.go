package report

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/storage/jobs"
)

const (
	waitCrashes = "crashes"
	// So many crashes within that time are a problem. Kubernetes restarts a crashing pod at least every five minutes.
	manyCrashes = 3
	crashWindow = 15 * time.Minute

	bootstrapsKey = "bootstraps" // in the store, so it must not change
)

// A crashLog has the times at which members have ended without leaving. Crashes without a start between them count
// once, so that the loss of a zone is not taken for a repetition.
type crashLog struct {
	mu          sync.Mutex
	times       []time.Time
	latest      string // describes the member
	awaitsStart bool
}

// record takes an event of the membership.
func (l *crashLog) record(event troupe.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e, ok := event.(troupe.MemberChanged); ok && e.Member.Status == troupe.Up {
		l.awaitsStart = false
	}
	if e, ok := event.(troupe.MemberRemoved); ok && e.Previous != troupe.Exiting && !l.awaitsStart {
		l.times, l.latest = last(append(l.times, time.Now()), maxTimeline), e.Member.Address.String()
		l.awaitsStart = e.Member.UpNumber != member.NeverUp // a node may keep crashing before it is up
	}
}

// recall adds the crashes that no member has survived. The node that bootstraps a cluster appends the time to a stored
// list, and empties that when it leaves. So each time but the first follows a crash. The store's errors only cost this
// diagnosis, and the job's metrics count them.
func (l *crashLog) recall(n *troupe.Node) {
	err := n.WhenUp(context.Background()) // it ends with the node
	if self, _ := n.View().SelfMember(); err != nil || n.Store() == nil || self.UpNumber != 1 {
		return
	}
	var starts []time.Time
	update := func(ctx context.Context, change func()) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		list, pass := jobs.Checkpoint{Key: bootstrapsKey}, jobs.Job{Name: bootstrapsKey}.Begin(ctx, n)
		err := list.Load(pass, &starts)
		change()
		if err == nil {
			_ = list.Save(pass, starts)
		}
	}
	update(context.Background(), func() { starts = last(append(starts, time.Now()), maxTimeline) })
	l.mu.Lock()
	l.times, l.latest = slices.Concat(starts[1:], l.times), "the whole cluster"
	l.mu.Unlock()
	_ = n.OnLeave("list of bootstraps", func(ctx context.Context) error { // it fails only if the node is already leaving
		update(ctx, func() { starts = nil })
		return nil
	})
}

// waits returns a problem if the recent crashes are many.
func (l *crashLog) waits() []troupe.Wait {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.times = slices.DeleteFunc(l.times, func(at time.Time) bool { return time.Since(at) > crashWindow })
	if len(l.times) < manyCrashes {
		return nil
	}
	return []troupe.Wait{{
		What: waitCrashes, Since: l.times[0], About: member.About{Group: waitCrashes},
		Why: fmt.Sprintf("members have ended without leaving %d times in %.0f minutes; the latest was %s", len(l.times), crashWindow.Minutes(), l.latest),
		Act: "look for a panic at the end of its log, and check its memory limit and its grace period",
	}}
}
