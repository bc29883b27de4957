//go:build full || acceptance

package overload

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/storage/faulty"
	"github.com/troupe-go/troupe/troupetest"
)

// failureLines counts the log's reports of failed actors.
type failureLines struct{ panics, others atomic.Int64 }

func (f *failureLines) Write(line []byte) (int, error) {
	switch text := string(line); {
	case !strings.Contains(text, `msg="actor failed"`):
	case strings.Contains(text, "stack="):
		f.panics.Add(1)
	default:
		f.others.Add(1)
	}
	return len(line), nil
}

func TestAnOutageLogsFewFailedActorsAndEveryPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines failureLines
		db, code := faulty.New(1), newDiaryCode()
		tear := entity.Method(code.Type, "tear", func(*Diary, entity.Ctx, none) (none, error) { panic("torn") })
		c := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[Diary], error) { return code.Join(n) }, func(_ int, c *troupe.Config) {
			c.Store, c.Log = db.Connect(func() {}).Store(), slog.New(slog.NewTextHandler(&lines, nil))
		})
		write := func(i int) error { return errOf(code.write(t.Context(), c.App(0), nth(i), entries{N: 1})) }
		each(t, 3000, 20, write)
		db.Begin(faulty.Outage, time.Now().Add(53*sec))
		for i := range 1060 {
			go func() { _ = write(3000 + i) }()
			if i >= 1000 {
				go func() { _, _ = tear(t.Context(), c.App(0), nth(i), none{}) }()
			}
			time.Sleep(50 * ms)
		}
		time.Sleep(time.Minute)
		if others, panics := lines.others.Load(), lines.panics.Load(); others < 1 || others > 6 || panics != 60 {
			t.Errorf("the log has %d failed loads and %d panics; want 1 to 6, and 60", others, panics)
		}
	})
}
