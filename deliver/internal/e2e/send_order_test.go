//go:build full || acceptance

package e2e

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// An unreadableInbox fails to read any entity's messages while it is broken.
type unreadableInbox struct {
	*slowStore
	broken atomic.Bool
}

func (s *unreadableInbox) Receive(ctx context.Context, r driver.TypeID, ids []string, now int64) ([]driver.MessagePage, error) {
	if s.broken.Load() {
		return nil, store.ErrUnknown
	}
	return s.slowStore.Receive(ctx, r, ids, now)
}

// startOn starts one node on a wrapper of the application's store.
func (a *app) startOn(db store.Store) {
	a.Cluster = troupetest.New(a.t, 1, func(n *troupe.Node) (*entity.Client[notes], error) { return a.typ.Join(n, a.sharding) },
		func(_ int, c *troupe.Config) { c.Store = db })
	time.Sleep(5 * time.Second)
}

func TestASentTransactionIsNotOvertakenWhileItsInboxIsUnreadable(t *testing.T) {
	inBubble(t, func(a *app) {
		book := entity.Transaction(a.typ, "book", func(n *notes, _ entity.Ctx, text string) (int, error) {
			n.Lines = append(n.Lines, text)
			return 0, nil
		})
		db := &unreadableInbox{slowStore: a.db}
		a.startOn(db)
		db.broken.Store(true)
		time.AfterFunc(30*time.Second, func() { db.broken.Store(false) })
		client := a.App(0).WithTimeout(20 * time.Second)
		a.is(book.Tell(a.t.Context(), client, "a", "first"), nil)
		a.is(a.add.Tell(a.t.Context(), client, "a", "refused"), context.DeadlineExceeded)
		a.is(a.add.Tell(a.t.Context(), client, "a", "second"), nil)
		a.equal(a.lines("a"), "[first second]")
	})
}

func TestACallBehindASentTransactionEndsWithItsNode(t *testing.T) {
	inBubble(t, func(a *app) {
		book := entity.Transaction(a.typ, "book", func(*notes, entity.Ctx, string) (int, error) { return 0, nil })
		db := &unreadableInbox{slowStore: a.db}
		a.startOn(db)
		db.broken.Store(true)
		client := a.App(0).WithTimeout(time.Hour)
		a.is(book.Tell(a.t.Context(), client, "a", "first"), nil)
		began := time.Now()
		time.AfterFunc(time.Second, func() { a.Kill(0) })
		_, err := a.add(a.t.Context(), client, "a", "second")
		if took := time.Since(began); entity.OutcomeOf(err) != entity.NotHandled || took > 2*time.Second {
			a.t.Errorf("got %v after %v, want a call that is not handled after a second", err, took)
		}
	})
}
