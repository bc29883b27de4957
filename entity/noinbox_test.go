//go:build full || acceptance

package entity_test

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func TestSendWithoutAnInboxWarnsOnce(t *testing.T) {
	type journalOnly struct {
		store.Store
		store.Journal
	}
	for name, tt := range map[string]struct {
		inbox    bool
		from, to *entity.Type[int]
		want     int
	}{
		"no inbox":       {false, entity.Stored[int]("from"), entity.Stored[int]("to"), 1},
		"inbox":          {true, entity.Stored[int]("from"), entity.Stored[int]("to"), 0},
		"from in-memory": {false, entity.InMemory[int]("from"), entity.Stored[int]("to"), 0},
		"to in-memory":   {false, entity.Stored[int]("from"), entity.InMemory[int]("to"), 0},
	} {
		take := entity.Method(tt.to, "take", func(n *int, _ entity.Ctx, d int) (int, error) { *n += d; return *n, nil })
		give := entity.Method(tt.from, "give", func(_ *int, c entity.Ctx, d int) (int, error) { return 0, take.Send(c, tt.to.On(c), "x", d) })
		var log strings.Builder
		synctest.Test(t, func(t *testing.T) {
			memory := store.NewMemory()
			c := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[int], error) {
				if _, err := tt.to.Join(n); err != nil {
					return nil, err
				}
				return tt.from.Join(n)
			}, func(_ int, c *troupe.Config) {
				if c.Store, c.Log = memory, slog.New(slog.NewTextHandler(&log, nil)); !tt.inbox {
					c.Store = journalOnly{memory, memory}
				}
			})
			for _, id := range []string{"a", "b", "a"} {
				if _, err := give(t.Context(), c.App(0), id, 1); err != nil {
					t.Fatal(err)
				}
			}
		})
		if got := strings.Count(log.String(), "the store has no inbox"); got != tt.want {
			t.Errorf("%s: %d warnings, want %d:\n%s", name, got, tt.want, &log)
		}
	}
}
