//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func TestSlowMoveWarnsOnlyOfCallsThatTimeOut(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		rooms, db, log := keptRooms(), store.NewMemory(), new(site)
		said := entity.Push[line](rooms, "said")
		count := entity.View(rooms, "count", func(r *room, _ entity.None) (int, error) { return r.Count, nil })
		entity.OnActivate(rooms, func(*room, entity.Ctx) (func(), error) {
			return func() { time.Sleep(2 * time.Second) }, nil
		})
		cluster := troupetest.New(t, 3, func(n *troupe.Node) (*entity.Client[room], error) {
			return rooms.Join(n, entity.Sharding{Shards: 1, RebalanceEvery: -1})
		}, func(_ int, c *troupe.Config) { c.Store, c.Log = db, slog.New(slog.NewTextHandler(log, nil)) })
		time.Sleep(3 * time.Second)
		client := cluster.App(0)
		moveRoom(t, client, cluster.Node(1))
		go said.Listen(t.Context(), client, "a")(func(entity.Chunk[line], error) bool { return true })
		time.Sleep(time.Second)
		duringMove := func(to int, call func()) {
			time.AfterFunc(500*time.Millisecond, call)
			moveRoom(t, client, cluster.Node(to))
			time.Sleep(5 * time.Second)
		}

		duringMove(2, func() {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(100*time.Millisecond, cancel)
			_, err := count(ctx, client, "a", entity.None{})
			equal(t, errors.Is(err, context.Canceled), true)
		})
		equal(t, strings.Count(log.logged(), "message dropped"), 0)

		duringMove(1, func() {
			_, err := count(t.Context(), client.WithTimeout(100*time.Millisecond), "a", entity.None{})
			equal(t, errors.Is(err, context.DeadlineExceeded), true)
		})
		equal(t, strings.Count(log.logged(), "message dropped"), 1)
	})
}
