//go:build full || acceptance

package e2e

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// A delayedStore takes a set time for each batch of transactions. Like PostgreSQL, it gives a node one writer for them.
type delayedStore struct {
	*store.Memory
	batch.Combining
	delay atomic.Int64
}

func (s *delayedStore) setDelay(d time.Duration) { s.delay.Store(int64(d)) }

func (s *delayedStore) CommitAll(ctx context.Context, b driver.Batch) error {
	time.Sleep(time.Duration(s.delay.Load()))
	return s.Memory.CommitAll(ctx, b)
}

// startDelayedPayers needs a synctest bubble.
func startDelayedPayers(t *testing.T, delay time.Duration) (*delayedStore, *troupetest.Cluster[[]*payer]) {
	db := &delayedStore{Memory: store.NewMemory()}
	db.setDelay(delay)
	join := func(n *troupe.Node) ([]*payer, error) { return joinPayers(t, n), nil }
	return db, troupetest.New(t, 1, join, func(_ int, c *troupe.Config) { c.Store, c.Log = db, slog.New(slog.DiscardHandler) })
}

func TestALoneTransactionAfterAPauseIsNotTakenForLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, c := startDelayedPayers(t, 50*time.Millisecond)
		payers := c.App(0)
		keepPaying(t, payers)()
		var all sync.WaitGroup
		pay := func(p *payer, id string) {
			all.Go(func() {
				if _, err := p.pay(id, "to "+id); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(time.Millisecond)
		}
		for _, id := range accounts(3) { // the last two share a batch
			pay(payers[0], id)
		}
		all.Wait()
		time.Sleep(time.Second)

		db.setDelay(300 * time.Millisecond)
		pay(payers[0], "slow")
		db.setDelay(0)
		began := time.Now()
		_, err := payers[1].pay("quick", "to quick")
		must(t, err)
		if took := time.Since(began); took > batch.Slow {
			t.Errorf("another type has waited %v for a lone transaction; want at most %v", took, batch.Slow)
		}
		all.Wait()
	})
}

// The node stops at each moment of a batch, while further transactions of all types wait for the writer.
func TestAStopLosesAndRepeatsNoQueuedTransaction(t *testing.T) {
	for step := range 12 {
		synctest.Test(t, func(t *testing.T) {
			db, c := startDelayedPayers(t, 10*time.Millisecond)
			payers := c.App(0)
			keepPaying(t, payers)()
			var all sync.WaitGroup
			for i := range 30 {
				all.Go(func() {
					time.Sleep(time.Duration(i) * time.Millisecond)
					_, _ = payers[i%3].payOnce(fmt.Sprint("from ", i), fmt.Sprint("to ", i)) // it is repeated below
				})
			}
			time.Sleep(time.Duration(step) * 3 * time.Millisecond)
			if step%2 == 0 {
				must(t, c.Leave(0))
			} else {
				c.Kill(0)
			}
			all.Wait()
			db.setDelay(0)
			must(t, c.Restart(0))
			for i := range 30 {
				p, from, to := c.App(0)[i%3], fmt.Sprint("from ", i), fmt.Sprint("to ", i)
				first, err := p.payOnce(from, to)
				must(t, err)
				if second, err := p.pay(from, to); first != 1 || second != 2 || err != nil {
					t.Errorf("after a stop at step %d, the sums of %q are %d and %d, %v; want 1 and 2", step, to, first, second, err)
				}
			}
		})
	}
}
