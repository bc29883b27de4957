//go:build full || acceptance

package nodetest

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

// startDataCenters starts three nodes in each of two data centers.
func startDataCenters(t *testing.T, db store.Store) *troupetest.Cluster[any] {
	c := troupetest.New[any](t, 6, nil, func(i int, cfg *troupe.Config) {
		cfg.Store, cfg.DataCenter = db, []string{"east", "west"}[i/3]
	})
	time.Sleep(10 * time.Second)
	return c
}

func wantRunning(t *testing.T, c *troupetest.Cluster[any], want string) {
	t.Helper()
	time.Sleep(90 * time.Second)
	var running []int
	for i := range c.Size() {
		if c.Running(i) {
			running = append(running, i)
		}
	}
	if fmt.Sprint(running) != want {
		t.Errorf("nodes %v run, want %s", running, want)
	}
}

func TestEachDataCenterSurvivesItsOwnPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startDataCenters(t, store.NewMemory())
		c.Partition(2)
		c.Partition(5)
		wantRunning(t, c, "[0 1 3 4]")
	})
}
