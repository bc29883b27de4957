//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
)

// The store must refuse the commit of a result whose task was cancelled while its method ran.
func TestOperatorCancelsATaskDuringItsResult(t *testing.T) {
	onEveryStore(t, func(t *testing.T, db store.Store) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		n, cancelled := startNode(t, db), make(chan error, 10)
		typ, echo := entity.Stored[[]string]("desk"), entity.NewTask[string, string]("echo")
		done := entity.Method(typ, "done", func(s *[]string, c entity.Ctx, r entity.Result[string]) (entity.None, error) {
			if r.Value == "cancelled" {
				cancelled <- deliver.CancelReminder(ctx, n, "desk", c.ID(), "troupe.open:"+string(r.Task))
			}
			*s = append(*s, r.Value)
			return entity.None{}, nil
		})
		start := entity.Method(typ, "start", func(_ *[]string, c entity.Ctx, text string) (entity.TaskID, error) {
			return entity.Start(c, echo, text, done), nil
		})
		results := entity.View(typ, "results", func(s *[]string, _ entity.None) ([]string, error) { return *s, nil })
		err := echo.Join(n, func(_ context.Context, text string) (string, error) { return text, nil }, entity.Sharding{Shards: 1})
		client, joinErr := typ.Join(n, entity.Sharding{Shards: 1})
		must(t, errors.Join(err, joinErr))

		_, err = start(ctx, client, "a", "cancelled")
		must(t, err)
		select {
		case err = <-cancelled:
		case <-ctx.Done():
			err = ctx.Err()
		}
		must(t, err)
		_, err = start(ctx, client, "a", "kept")
		must(t, err)
		for u, err := range results.Watch(ctx, client, "a", entity.None{}, 0) {
			must(t, err)
			if len(u.Value) == 0 {
				continue
			}
			if !slices.Equal(u.Value, []string{"kept"}) || len(cancelled) > 0 {
				t.Errorf("stored %q, and the cancelled result ran %d more times; want only the other result", u.Value, len(cancelled))
			}
			break
		}
	})
}
