//go:build full || acceptance

package workflow_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// A tariffStore counts the loads of the runs of the workflow "tariff", and can damage their events.
type tariffStore struct {
	*store.Memory
	loads     atomic.Int64
	isDamaged atomic.Bool
}

func (s *tariffStore) Load(ctx context.Context, id driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	histories, err := s.Memory.Load(ctx, id, queries)
	if id.Type != "workflow.tariff" {
		return histories, err
	}
	s.loads.Add(int64(len(queries)))
	if s.isDamaged.Load() {
		for i := range histories {
			histories[i].Events = slices.Clone(histories[i].Events)
			for j := range histories[i].Events {
				histories[i].Events[j].Data = []byte{0xff, 0xff}
			}
		}
	}
	return histories, err
}

// start starts a node with a workflow whose runs all panic, with their input as the cause.
func (s *tariffStore) start(t *testing.T) *troupetest.Cluster[*workflow.Runs[string, int]] {
	tariff := workflow.New("tariff", func(_ workflow.Ctx, town string) (int, error) { panic("no tariff for " + town) })
	return troupetest.New(t, 1, func(n *troupe.Node) (*workflow.Runs[string, int], error) { return tariff.Join(n) },
		func(_ int, c *troupe.Config) { c.Store, c.Log = s, slog.New(slog.DiscardHandler) })
}

// withStalledRuns returns a store with 300 stalled runs, and no node.
func withStalledRuns(t *testing.T, town func(run int) string) *tariffStore {
	s := &tariffStore{Memory: store.NewMemory()}
	c := s.start(t)
	for run := range 300 {
		check(c.App(0).Start(t.Context(), fmt.Sprintf("run-%03d", run), town(run)))
		synctest.Wait()
	}
	time.Sleep(time.Minute)
	check(c.Leave(0))
	s.loads.Store(0)
	return s
}

func TestANodeReadsOnlyTheStalledRunsThatItReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := withStalledRuns(t, func(run int) string { return fmt.Sprintf("town%c%c", 'g'+run/20, 'g'+run%20) })
		c := s.start(t)
		time.Sleep(5 * time.Minute)
		contains(t, c.Node(0).Why().Waits, `295 stalled runs; the first is "run-005": panicked: no tariff for towngl`)
		equal(t, s.loads.Load(), 6) // five causes have their own entries, and the others share one
	})
}

func TestWhyReportsStalledRunsWhileTheyAreUnreadableAndAfterwards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := withStalledRuns(t, func(int) string { return "Rome" })
		s.isDamaged.Store(true)
		c := s.start(t)
		time.Sleep(3 * time.Minute)
		contains(t, c.Node(0).Why().Waits, `300 stalled runs; the first is "run-000": recover workflow.tariff`)
		contains(t, c.Node(0).Why().Waits, `the recorded cause is "panicked: no tariff for *"`)
		s.isDamaged.Store(false)
		time.Sleep(3 * time.Minute)
		contains(t, c.Node(0).Why().Waits, `300 stalled runs; the first is "run-000": panicked: no tariff for Rome`)
	})
}
