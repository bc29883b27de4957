//go:build full || acceptance

package e2e

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func TestAFullStopWarnsOnlyOfRealLosses(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		for _, apart := range []time.Duration{0, 300 * time.Millisecond} {
			log := logOfFullStop(t, nodes, apart, entity.Stored[Shop]("room"))
			if strings.Contains(log, "may be lost") || strings.Contains(log, "message dropped") {
				t.Errorf("%d nodes, %v apart: nothing was lost, but the log has:\n%s", nodes, apart, log)
			}
		}
	}
	log := logOfFullStop(t, 3, 0, entity.InMemory[Shop]("room", entity.KeepOnMove()))
	if !strings.Contains(log, "may be lost") {
		t.Errorf("the states in memory were lost, but the log has only:\n%s", log)
	}
}

// logOfFullStop returns the warnings of a cluster that stops with a projection and with active rooms.
func logOfFullStop(t *testing.T, nodes int, apart time.Duration, rooms *entity.Type[Shop]) string {
	entity.OnActivate(rooms, func(*Shop, entity.Ctx) (func(), error) { return nil, nil })
	enter := entity.Method(rooms, "enter", func(s *Shop, c entity.Ctx, n int) (int, error) {
		s.Items += n
		return sell(entity.Repeatable(c), shops.On(c), c.ID(), n)
	})
	join := func(n *troupe.Node) (*entity.Client[Shop], error) {
		ignore := projection.AtLeastOnce(func(context.Context, []projection.Event) error { return nil }, nil)
		must(projection.Join(n, must(shops.Join(n)), projection.Config{Name: "sales", Handler: ignore}))
		return rooms.Join(n)
	}
	var log strings.Builder
	synctest.Test(t, func(t *testing.T) {
		db, logger := store.NewMemory(), slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		cluster := troupetest.New(t, nodes, join, func(_ int, c *troupe.Config) { c.Store, c.Log = db, logger })
		for id := range 12 {
			must(enter(t.Context(), cluster.App(0), fmt.Sprint(id), 1))
		}
		var all sync.WaitGroup
		for i := range nodes {
			all.Go(func() { check(cluster.Leave(i)) })
			time.Sleep(apart)
		}
		all.Wait()
	})
	return log.String()
}
