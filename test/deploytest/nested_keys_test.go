//go:build full || acceptance

package deploytest_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/troupetest"
)

// A bad release makes a dead letter of a reminder after its nested call. PostgreSQL gives the reminder a new ID at each retry.
func TestARetriedReminderKeepsItsDerivedKeysOnPostgreSQL(t *testing.T) {
	db := must(postgres.Open(t.Context(), postgres.Config{URL: pgtest.New(t).URL()}))
	t.Cleanup(func() { must(0, db.Close()) })
	payers, wallets := entity.Stored[int]("payer", entity.Attempts(2)), entity.Stored[int]("wallet")
	credit := entity.Method(wallets, "credit", func(sum *int, _ entity.Ctx, _ int) (int, error) {
		*sum++
		return *sum, nil
	})
	var isFixed atomic.Bool
	balances := make(chan int, 1)
	pay := entity.Method(payers, "pay", func(_ *int, c entity.Ctx, _ int) (int, error) {
		sum, err := credit(entity.WithKey(c, c.Key("credit")), wallets.On(c), c.ID(), 0)
		if err != nil || !isFixed.Load() {
			return 0, errors.New("a bug")
		}
		c.CancelReminder("pay")
		balances <- sum
		return 0, nil
	})
	const period = 3 * time.Second
	schedules := map[string]deliver.Schedule{"single": deliver.After(0), "repeating": deliver.Every(period)}
	remind := entity.Method(payers, "remind", func(_ *int, c entity.Ctx, _ int) (int, error) {
		pay.Remind(c, "pay", schedules[c.ID()], 0)
		return 0, nil
	})
	cluster := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[int], error) {
		ctx, err := entity.Join(t.Context(), n, entity.Sharding{Shards: 2}, payers, wallets)
		return payers.From(ctx), err
	}, func(_ int, c *troupe.Config) { c.Store = db })
	for _, id := range []string{"single", "repeating"} {
		isFixed.Store(false)
		began := time.Now()
		must(remind(t.Context(), cluster.App(0), id, 0))
		for retry := range 2 {
			letter := awaitDeadLetter(t, cluster.Node(0))
			isFixed.Store(retry == 1)
			must(0, deliver.Retry(t.Context(), cluster.Node(0), letter))
		}
		got, occurrences := <-balances, 1
		if id == "repeating" { // on a slow machine, the next one may have been due
			occurrences = int(time.Since(began) / period)
		}
		if got > occurrences {
			t.Errorf("the %s reminder has credited %d times in %d occurrences", id, got, occurrences)
		}
	}
}

func awaitDeadLetter(t *testing.T, n *troupe.Node) (id int64) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if letters := must(deliver.DeadLetters(t.Context(), n, 0, 1)); len(letters) > 0 {
			return letters[0].ID
		}
	}
	t.Fatal("no dead letter within a minute")
	return 0
}
