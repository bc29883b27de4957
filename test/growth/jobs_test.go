//go:build full || acceptance

package growth

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

// A meteredStore counts the rows that listings read, and the polls of projections.
type meteredStore struct {
	*store.Memory
	rows, keys, polls atomic.Int64
}

func (m *meteredStore) counted(page []driver.Message, err error) ([]driver.Message, error) {
	m.rows.Add(int64(len(page)))
	return page, err
}

func (m *meteredStore) Pending(ctx context.Context, cluster string, after driver.Position, until int64, limit int) ([]driver.Message, error) {
	return m.counted(m.Memory.Pending(ctx, cluster, after, until, limit))
}

func (m *meteredStore) Messages(ctx context.Context, cluster string, after driver.Position, limit int) ([]driver.Message, error) {
	return m.counted(m.Memory.Messages(ctx, cluster, after, limit))
}

func (m *meteredStore) DeadLetters(ctx context.Context, cluster string, after int64, limit int) ([]driver.Message, error) {
	return m.counted(m.Memory.DeadLetters(ctx, cluster, after, limit))
}

func (m *meteredStore) CountDeadLetters(ctx context.Context, cluster string) (map[string]int, error) {
	counts, err := m.Memory.CountDeadLetters(ctx, cluster)
	m.rows.Add(int64(counts["account"]))
	return counts, err
}

func (m *meteredStore) Entities(ctx context.Context, r driver.TypeID, after string, limit int) ([]driver.Listed, error) {
	page, err := m.Memory.Entities(ctx, r, after, limit)
	m.rows.Add(int64(len(page)))
	return page, err
}

func (m *meteredStore) ResultKeys(ctx context.Context, r driver.TypeID, id, after string, limit int) ([]string, error) {
	keys, err := m.Memory.ResultKeys(ctx, r, id, after, limit)
	m.keys.Add(int64(len(keys)))
	return keys, err
}

func (m *meteredStore) ListProjections(ctx context.Context, cluster string) ([]driver.ProjectionState, error) {
	m.polls.Add(1)
	return m.Memory.ListProjections(ctx, cluster)
}

func inMemory(t *testing.T, test func(*testing.T, *service, *meteredStore)) {
	synctest.Test(t, func(t *testing.T) {
		db := &meteredStore{Memory: store.NewMemory()}
		test(t, start(t, func() store.Store { return db }), db)
	})
}

func atMost(t *testing.T, limit int64, what string, counter *atomic.Int64, during func()) {
	t.Helper()
	counter.Store(0)
	during()
	if got := counter.Load(); got > limit {
		t.Errorf("%s: %d, want at most %d", what, got, limit)
	}
}

func idleMinute() { time.Sleep(time.Minute) }

func TestIdleProjectionIsRarelyPolledAndStillPrompt(t *testing.T) {
	inMemory(t, func(t *testing.T, s *service, db *meteredStore) {
		s.addAccounts("account", 800)
		time.Sleep(90 * time.Second)
		atMost(t, 2, "polls in an idle minute", &db.polls, idleMinute)
		s.addAccounts("late", 10)
		time.Sleep(time.Second)
		if n := s.projected.Load(); n != 810 {
			t.Errorf("%d events are projected a second after the last, want 810", n)
		}
	})
}

func TestLoadedKeysStayInProportionToLookups(t *testing.T) {
	inMemory(t, func(t *testing.T, s *service, db *meteredStore) {
		var balance atomic.Int64
		pay := func(ctx context.Context, a *app, key string) error {
			n, err := a.open(entity.WithKey(ctx, key), a.accounts, "merchant", 0)
			balance.Store(int64(n))
			return err
		}
		s.each("old", 1000, pay)
		s.deploy()
		atMost(t, 12*16, "keys loaded for 12 calls", &db.keys, func() { s.each("new", 12, pay) })
		s.each("old", 1000, pay)
		s.each("last", 1, pay)
		if balance.Load() != 1013 || db.keys.Load() < 1000 {
			t.Errorf("after 1,000 repeats: %d payments and %d loaded keys, want 1013 and all keys", balance.Load(), db.keys.Load())
		}
	})
}

func TestDeadLettersAreCountedOnceForTheCluster(t *testing.T) {
	inMemory(t, func(t *testing.T, s *service, db *meteredStore) {
		s.addDeadLetters(2000)
		time.Sleep(80 * time.Second)
		atMost(t, 500, "rows of a deployment and an idle minute", &db.rows, func() { s.deploy(); idleMinute() })
		s.addDeadLetters(1)
		time.Sleep(10 * time.Second)
		if a, b := s.deadLetters(0), s.deadLetters(1); a != 2001 || b != 2001 {
			t.Errorf("the nodes report %d and %d dead letters, want 2001", a, b)
		}
	})
}

func TestOnlyOtherCodeReadsAllReminders(t *testing.T) {
	inMemory(t, func(t *testing.T, s *service, db *meteredStore) {
		time.Sleep(2 * time.Second)
		s.addRuns(workflow.Succeeded, 150) // their timers are due first
		s.addAccounts("account", 1000)
		time.Sleep(15 * time.Second)
		atMost(t, 500, "rows of a restart of both nodes", &db.rows, s.deploy)
		s.noRenewals = true
		s.deploy()
		if why := s.why(inbox.WaitStoredWork); !strings.Contains(why, "1000 stored") {
			t.Errorf("without the method, /why has %q, want its 1000 reminders", why)
		}
	})
}

func TestRunsThatWaitForALimitAreNotListedAgain(t *testing.T) {
	inMemory(t, func(t *testing.T, s *service, db *meteredStore) {
		s.addRuns(workflow.Running, 500)
		idleMinute()
		atMost(t, 50, "rows in an idle minute", &db.rows, idleMinute)
		check(t, s.Restart(1))
		check(t, s.App(0).exports.ResumeAll(t.Context(), s.Node(0)))
		idleMinute()
		if n := s.exported.Load(); n != 500 {
			t.Errorf("%d steps ran after a crash and the end of the pause, want 500", n)
		}
	})
}

func TestFindByPrefixReadsAboutWhatItReturns(t *testing.T) {
	inMemory(t, func(t *testing.T, s *service, db *meteredStore) {
		s.addRuns(workflow.Succeeded, 400)
		time.Sleep(5 * time.Second)
		all := s.find(workflow.Filter{})
		atMost(t, 40, "rows to find one run", &db.rows, func() { s.find(workflow.Filter{Prefix: "succeeded-00123"}) })
		for prefix, n := range map[string]int{"succeeded-00123": 1, "succeeded-001": 100, "s": 400, "x": 0} {
			want := slices.DeleteFunc(slices.Clone(all), func(id string) bool { return !strings.HasPrefix(id, prefix) })
			if got := s.find(workflow.Filter{Prefix: prefix}); len(got) != n || !slices.Equal(got, want) {
				t.Errorf("prefix %q finds %v, want the %d runs %v", prefix, got, n, want)
			}
		}
	})
}

func TestRaisedRetentionAppliesToFinishedRuns(t *testing.T) {
	inMemory(t, func(t *testing.T, s *service, _ *meteredStore) {
		s.retention = time.Minute
		s.deploy()
		s.addRuns(workflow.Succeeded, 5)
		time.Sleep(time.Second)
		s.retention = 3 * time.Minute
		s.deploy()
		for minute, want := range []int{5, 5, 0} {
			idleMinute()
			if got := s.find(workflow.Filter{}); len(got) != want {
				t.Errorf("%d minutes after the deployment: %v, want %d runs", minute+1, got, want)
			}
		}
	})
}

func TestRunsOfARemovedWorkflowExpire(t *testing.T) {
	for name, c := range map[string]struct {
		roles            []string
		unfinished, want int
	}{
		"removed":                  {},
		"with an unfinished run":   {unfinished: 1, want: 301},
		"while its hosts are down": {roles: []string{"web"}, want: 300},
	} {
		t.Run(name, func(t *testing.T) {
			inMemory(t, func(t *testing.T, s *service, db *meteredStore) {
				s.retention = time.Minute
				s.deploy()
				s.addRuns(workflow.Succeeded, 300)
				s.addRuns(workflow.Waiting, c.unfinished)
				time.Sleep(time.Second)
				s.workflow, s.roles = "other", c.roles
				s.deploy()
				idleMinute()
				atMost(t, 900, "rows in an idle minute", &db.rows, idleMinute) // 120 scans of all would read 36,000
				time.Sleep(11 * time.Minute)
				left, _, err := paging.ListIDs(t.Context(), db, driver.TypeID{Cluster: s.Node(0).Name(), Type: "workflow.order"}, "", driver.MaxPage)
				if err != nil || len(left) != c.want {
					t.Errorf("%d runs are left (%v), want %d", len(left), err, c.want)
				}
			})
		})
	}
}

func TestRetentionBeginsWhenARunEnds(t *testing.T) {
	inMemory(t, func(t *testing.T, s *service, _ *meteredStore) {
		s.retention = 30 * time.Second
		s.deploy()
		for _, status := range []workflow.Status{workflow.Waiting, workflow.Stalled, workflow.Succeeded, workflow.Failed, workflow.Cancelled} {
			s.addRuns(status, 1)
		}
		idleMinute()
		if got := s.find(workflow.Filter{}); len(got) != 2 {
			t.Errorf("%v are left, want the two unfinished runs", got)
		}
		s.bugFixed.Store(true)
		check(t, s.App(0).runs.Retry(t.Context(), "stalled-00000"))
		idleMinute()
		if got := s.find(workflow.Filter{}); !slices.Equal(got, []string{"waiting-00000"}) {
			t.Errorf("%v are left after the retry, want the waiting run", got)
		}
	})
}
