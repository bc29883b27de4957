//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func TestTaskStream(t *testing.T) {
	lines := entity.NewStream[int]("lines", entity.Expire(20*time.Second))
	typ, task := entity.Stored[int]("caller"), entity.NewTask[string, int]("job", entity.Attempts(2))
	ended := entity.Method(typ, "ended", func(*int, entity.Ctx, entity.Result[int]) (int, error) { return 0, nil })
	cancel := entity.Method(typ, "cancel", func(_ *int, c entity.Ctx, id entity.TaskID) (int, error) {
		c.CancelTask(id)
		return 0, nil
	})
	start := entity.Method(typ, "start", func(_ *int, c entity.Ctx, script string) (entity.TaskID, error) {
		id := entity.Start(c, task, script, ended)
		cancel.After(c, string(id), 5*time.Second, id)
		return id, nil
	})
	work := func(ctx context.Context, script string) (int, error) {
		attempt := entity.TaskAttempt(ctx)
		if script == "silent" || script == "silent retry" && attempt == 2 {
			return 0, nil
		}
		err := errors.Join(lines.Write(ctx, attempt), lines.Write(ctx, 10*attempt))
		switch script {
		case "succeeds":
			return attempt, err
		case "cancelled":
			return 0, sleep(ctx, time.Hour)
		}
		return 0, errors.New("failed")
	}
	bubble(t, "two nodes", func(t *testing.T) {
		db, few := store.NewMemory(), entity.Sharding{Shards: 4}
		cluster := troupetest.New(t, 2, func(n *troupe.Node) (*entity.Client[int], error) {
			if err := errors.Join(lines.Join(n, few), task.Join(n, work, few)); err != nil {
				return nil, err
			}
			return typ.Join(n, few)
		}, func(_ int, c *troupe.Config) { c.Store = db })
		for _, c := range [][2]string{
			{"silent", ""}, {"succeeds", "1 10 "}, {"fails", "1 10 reset 2 20 "}, {"silent retry", "1 10 reset "}, {"cancelled", "1 10 "}, {"silent", ""},
		} {
			id := string(ok(start(t.Context(), cluster.App(0), "a", c[0])))
			read := func(node int) (text string) {
				for chunk, err := range lines.Read(t.Context(), task.Streams(cluster.Node(node)), id, 0) {
					equal(t, ok(chunk, err).Step, "job")
					text += map[bool]string{true: "reset", false: fmt.Sprint(chunk.Value)}[chunk.Reset] + " "
				}
				return text
			}
			equal(t, read(0), c[1])
			time.Sleep(18 * time.Second)
			equal(t, read(1), c[1])
			time.Sleep(5 * time.Second)
			equal(t, read(1), "")
		}
		equal(t, entity.IsPermanent(lines.Write(t.Context(), 1)), true)
	})
}
