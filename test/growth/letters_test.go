//go:build full || acceptance

package growth

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

type letterCounter struct {
	*store.Memory
	read atomic.Int64
}

func (s *letterCounter) DeadLetters(ctx context.Context, cluster string, after int64, limit int) ([]driver.Message, error) {
	page, err := s.Memory.DeadLetters(ctx, cluster, after, limit)
	s.read.Add(int64(len(page)))
	return page, err
}

func TestAFirstStartReadsDeadLettersOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const letters = 2000
		db := &letterCounter{Memory: store.NewMemory()}
		b := driver.MessageBatch{TypeID: driver.TypeID{Cluster: "troupe", Type: "balance"}, Writer: "w", Number: 1, Limit: driver.Backlog{Messages: 1}}
		for i := range letters {
			b.Messages = append(b.Messages, driver.Message{Type: "balance", Entity: fmt.Sprint(i), Sent: time.Now().UnixMicro()})
		}
		check(t, db.Enqueue(t.Context(), b))
		stored, err := db.Pending(t.Context(), "troupe", driver.Position{}, 1, letters)
		check(t, err)
		for _, m := range stored {
			check(t, db.RecordFailure(t.Context(), "troupe", m, true, 0))
		}
		time.Sleep(time.Hour)
		troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[int], error) { return balances.Join(n) },
			func(_ int, c *troupe.Config) { c.Store = db })
		time.Sleep(2 * time.Minute)
		if n := db.read.Load(); n != letters {
			t.Errorf("%d dead letters were read, want %d", n, letters)
		}
	})
}
