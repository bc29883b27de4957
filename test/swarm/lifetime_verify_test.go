//go:build full || acceptance

package swarm

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

// reportWithin is how long work may wait in a recovered cluster whose /why is empty.
const reportWithin = time.Minute

// An openWork is stored work that has not ended.
type openWork struct {
	typ, id, state string
	blocked        bool // by a cause that the simulation has made, so /why must name its type
}

// passesChecks waits for the cluster, its clients and its work, and then compares all data with what is expected.
func (l *lifetime) passesChecks() bool {
	l.clients.Wait()
	time.Sleep(time.Until(l.db.Disarm()))
	if !l.await(3*time.Minute, 250*time.Millisecond, l.allUp) {
		l.failf("cluster: it has not recovered: %s", l.waits())
		return false
	}
	l.checkWorkEnds()
	checks := map[string]func(*shop){
		"payments": l.checkPayments, "orders": l.checkOrders, "people": l.checkPeople, "stock": l.checkStock, "coupons": l.checkCoupons,
	}
	for _, feature := range l.enabled(shopFeatures) {
		if check := checks[feature]; check != nil && !l.failed() {
			check(l.cluster.App(l.random.IntN(l.nodes)).shop)
		}
	}
	l.count("episodes")
	return !l.failed()
}

// checkWorkEnds waits without any traffic, until all work has ended or is blocked and shown in /why.
func (l *lifetime) checkWorkEnds() {
	began := time.Now()
	for ; ; time.Sleep(time.Second) {
		waits := l.waits()
		open := slices.DeleteFunc(l.openWork(began), func(w openWork) bool { return w.blocked && strings.Contains(waits, w.typ) })
		switch waited := time.Since(began); {
		case len(open) == 0 && l.allUp():
			return
		case waited > reportWithin && waits == "":
			l.failf("why: it is empty, although work is left: %+v", open)
			return
		case waited > settleTimeout:
			l.failf("stuck: %+v; %s", open, waits)
			return
		}
	}
}

// waits returns the entries of all members' /why.
func (l *lifetime) waits() (text string) {
	for i := range l.nodes {
		for _, wait := range extension.Open(manage.Options{}).Waits(l.cluster.Node(i)) {
			text += fmt.Sprintf("node %d: %s: %s; ", i, wait.What, wait.Why)
		}
	}
	return text
}

func (l *lifetime) deadLetters() []driver.Message {
	return allPages(func(last driver.Message) ([]driver.Message, error) {
		return l.db.DeadLetters(l.ctx, "troupe", last.ID, driver.MaxPage)
	})
}

// openWork lists the work that is due or soon will be, and the alarms that have not rung since a time. It activates no entity.
func (l *lifetime) openWork(since time.Time) (open []openWork) {
	blocked := map[string]bool{
		"wallet": l.anyNode(func(r shopRelease) bool { return r.bug != "" }),
		"coupon": l.anyNode(func(r shopRelease) bool { return !r.coupons }),
	}
	hadBug := slices.ContainsFunc(l.releases, func(r shopRelease) bool { return r.bug != "" })
	open = l.openRuns(hadBug || l.on[renames])
	for _, m := range l.messages() {
		due := m.Due < time.Now().Add(10*time.Second).UnixMicro()
		listedOtherwise := m.Type == "alarm" || m.Due != 0 && slices.ContainsFunc(open, func(w openWork) bool { return w.id == m.Entity })
		if due && !listedOtherwise || strings.HasPrefix(m.Type, "task.") {
			open = append(open, openWork{m.Type, m.Entity, fmt.Sprintf("message %.20q %s %.80s", m.Key, m.Reminder, m.Error), blocked[m.Type]})
		}
	}
	for _, m := range l.deadLetters() {
		if m.Type != "person" { // checkPeople counts those
			state := fmt.Sprintf("%s %.20q %.200s", inbox.WaitDeadLetter, m.Key, m.Error)
			open = append(open, openWork{m.Type, m.Entity, state, m.Type == "wallet" && hadBug || l.isLateRepeat(m)})
		}
	}
	l.locked(func() {
		for id, at := range l.rang {
			if at.Before(since) {
				open = append(open, openWork{"alarm", id, "it has not rung", false})
			}
		}
	})
	return open
}

func (l *lifetime) openRuns(mayStall bool) (open []openWork) {
	ctx, cancel := context.WithTimeout(l.ctx, time.Second)
	defer cancel()
	for _, m := range workflow.Managers(l.cluster.Node(0)) {
		runs, err := collect(m.Find(ctx, workflow.Filter{}))
		if err != nil {
			return []openWork{{m.Name(), "", err.Error(), false}}
		}
		for _, run := range runs {
			o := l.orderOf(run.ID)
			sleeps := run.Status == workflow.Waiting && o.delay > time.Minute // its timer is a stored message
			blocked := run.Status == workflow.Stalled && mayStall || run.Status == workflow.Failing && l.troubleOf(o) == "carrier down"
			if !run.Status.Finished() && !sleeps {
				open = append(open, openWork{m.Name(), run.ID, string(run.Status), blocked})
			}
		}
	}
	return open
}
