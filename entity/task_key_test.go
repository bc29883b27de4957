//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
)

func TestTaskKeyOutlivesRetriesAndCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, keys := newShop(t), make(chan string)
		s.start(1, entity.Sharding{}, func(ctx context.Context, _ *troupe.Node, _ string) (string, error) {
			keys <- entity.TaskKey(ctx)
			if entity.TaskAttempt(ctx) == 1 {
				return "", errors.New("busy")
			}
			return "ok", sleep(ctx, time.Minute)
		})
		task := string(s.order("a", "visa"))
		equal(t, <-keys, task)
		equal(t, <-keys, task)
		s.Kill(0)
		equal(t, s.Restart(0), nil)
		equal(t, <-keys, task)
		time.Sleep(2 * time.Minute)
		s.expect("a", "ok")
	})
}
