package growth

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

const day = 24 * time.Hour

// A version has what a deployment can change.
type version struct {
	workflow   string
	retention  time.Duration
	roles      []string
	noRenewals bool // the method of the reminders is removed
}

// An app has accounts with yearly reminders, a projection of them, and a workflow whose input is the status to reach.
type app struct {
	accounts   *entity.Client[int]
	open, fail entity.Op[int, int, int]
	runs       *workflow.Runs[workflow.Status, int]
	exports    *entity.Limit
}

// A service is a cluster of two nodes.
type service struct {
	*troupetest.Cluster[*app]
	version
	t                   *testing.T
	projected, exported atomic.Int64
	bugFixed            atomic.Bool
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func start(t *testing.T, open func() store.Store) *service {
	s := &service{t: t, version: version{workflow: "order", retention: 7 * day}}
	s.Cluster = troupetest.New(t, 2, s.join, func(_ int, c *troupe.Config) {
		c.Store, c.Roles, c.Log = open(), s.roles, slog.New(slog.DiscardHandler)
	})
	return s
}

func (s *service) join(n *troupe.Node) (_ *app, err error) {
	a, few := &app{exports: entity.NewLimit("exports", entity.Total(100))}, entity.Sharding{Shards: 8}
	accounts := entity.Stored[int]("account", entity.Changes(), entity.Purge(), entity.Attempts(1), entity.KeepDeadLetters(30*day))
	var renew entity.Op[int, int, int]
	if !s.noRenewals {
		renew = entity.Method(accounts, "renew", func(*int, entity.Ctx, int) (int, error) { return 0, nil })
	}
	a.fail = entity.Method(accounts, "fail", func(*int, entity.Ctx, int) (int, error) { return 0, errors.New("no") })
	a.open = entity.Method(accounts, "open", func(calls *int, c entity.Ctx, _ int) (int, error) {
		renew.Remind(c, "renewal", deliver.After(365*day), 0)
		*calls++
		return *calls, nil
	})
	if a.accounts, err = accounts.Join(n, few); err != nil {
		return nil, err
	}
	count := projection.AtLeastOnce(func(_ context.Context, events []projection.Event) error {
		s.projected.Add(int64(len(events)))
		return nil
	}, nil)
	_, err = projection.Join(n, a.accounts, projection.Config{Name: "totals", Handler: count})
	if err = errors.Join(err, a.exports.Join(n, few)); err != nil {
		return nil, err
	}
	a.runs, err = workflow.New(s.workflow, func(w workflow.Ctx, goal workflow.Status) (int, error) {
		switch goal {
		case workflow.Succeeded:
			return 1, nil
		case workflow.Failed:
			return 0, errors.New("no")
		case workflow.Stalled:
			if s.bugFixed.Load() {
				return 1, nil
			}
			panic("bug")
		case workflow.Running:
			return workflow.Step(w, "export", func(context.Context) (int, error) { return int(s.exported.Add(1)), nil }, a.exports.For("all"))
		default:
			return 0, workflow.Sleep(w, "wait", 365*day)
		}
	}, workflow.Retention(s.retention)).Join(n, few)
	return a, err
}

// each calls f for n IDs with a prefix, many at a time.
func (s *service) each(prefix string, n int, f func(ctx context.Context, a *app, id string) error) {
	s.t.Helper()
	concurrently(s.t, n, func(i int) error { return f(s.t.Context(), s.App(0), fmt.Sprintf("%s-%05d", prefix, i)) })
}

func concurrently(t *testing.T, n int, f func(i int) error) {
	t.Helper()
	var callers sync.WaitGroup
	errs := make([]error, 100)
	for caller := range errs {
		callers.Go(func() {
			for i := caller; i < n && errs[caller] == nil; i += len(errs) {
				errs[caller] = f(i)
			}
		})
	}
	callers.Wait()
	check(t, errors.Join(errs...))
}

func (s *service) addAccounts(prefix string, n int) {
	s.each(prefix, n, func(ctx context.Context, a *app, id string) error {
		_, err := a.open(entity.WithKey(ctx, id), a.accounts, id, 0)
		return err
	})
}

func (s *service) addDeadLetters(n int) {
	s.each("account", n, func(ctx context.Context, a *app, id string) error { return a.fail.SendDurable(ctx, a.accounts, id, 0) })
}

// addRuns leaves running ones waiting for a paused limit.
func (s *service) addRuns(goal workflow.Status, n int) {
	if goal == workflow.Running {
		check(s.t, s.App(0).exports.PauseAll(s.t.Context(), s.Node(0)))
	}
	s.each(string(goal), n, func(ctx context.Context, a *app, id string) error {
		err := a.runs.Start(ctx, id, goal)
		switch goal {
		case workflow.Cancelled:
			return errors.Join(err, a.runs.Cancel(ctx, id))
		case workflow.Terminated:
			return errors.Join(err, a.runs.Terminate(ctx, id, ""))
		default:
			return err
		}
	})
}

// deploy replaces one node after the other.
func (s *service) deploy() {
	s.t.Helper()
	for i := range s.Size() {
		check(s.t, s.Leave(i))
		check(s.t, s.Restart(i))
		time.Sleep(15 * time.Second)
	}
}

func (s *service) find(f workflow.Filter) (ids []string) {
	for e, err := range s.App(0).runs.Find(s.t.Context(), f) {
		check(s.t, err)
		ids = append(ids, e.ID)
	}
	return ids
}

func (s *service) deadLetters(node int) (n int) {
	for _, b := range deliver.Backlogs(s.Node(node)) {
		n += b.DeadLetters
	}
	return n
}

func (s *service) why(kind troupe.WaitKind) (text string) {
	for _, w := range s.Node(0).Why().Waits {
		if w.What == kind {
			text += w.Why
		}
	}
	return text
}
