//go:build full || acceptance

package e2e

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
)

func (c *counters) addToBoth(initiator, a, b string) {
	if _, err := c.both(c.t.Context(), c.client.WithTimeout(2*time.Minute), initiator, [2]string{a, b}); err != nil {
		c.t.Error(err)
	}
}

func TestAFailingTransactionStopsNoOther(t *testing.T) {
	t.Parallel()
	c := startCounters(t, "pgx", true)
	c.exec(`ALTER TABLE journal_events ADD CONSTRAINT broken CHECK (entity <> 'victim')`)
	var victim, others sync.WaitGroup
	victim.Go(func() { c.addToBoth("initiator", "partner", "victim") })
	for i := range 8 {
		others.Go(func() {
			for range 10 {
				c.addToBoth(fmt.Sprint("initiator", i), fmt.Sprint(i), fmt.Sprint((i+1)%8))
				c.expect("partner", 0, 0)
			}
		})
	}
	for n := range 30 { // the owner of the shards writes too
		c.expectAll(accounts(8), 1, n+1)
	}
	others.Wait()
	c.untilReported("both of counter/initiator waits", "broken")
	c.exec(`ALTER TABLE journal_events DROP CONSTRAINT broken`)
	victim.Wait()
	c.expectAll([]string{"partner", "victim"}, 0, 1)
	c.expectAll([]string{"0", "1", "2", "3", "4", "5", "6", "7"}, 0, 20)
	var events, gaps int
	must(t, c.sql.QueryRowContext(t.Context(), `SELECT sum(n), count(*) FILTER (WHERE last <> n OR places <> n) FROM (
		SELECT count(*) n, max(position) AS last, count(DISTINCT position) places FROM journal_events GROUP BY shard) s`).Scan(&events, &gaps))
	if events != 2+160+240 || gaps != 0 {
		t.Errorf("%d events, and %d shards with gaps or repeats", events, gaps)
	}
}

func TestParticipantsNoticeThatTheirCommitWasLost(t *testing.T) {
	t.Parallel()
	c := startCounters(t, "sqlite3", false)
	c.addToBoth("initiator", "a", "b")
	c.expectAll([]string{"a", "b"}, 0, 1)
	c.exec(`BEGIN IMMEDIATE; DELETE FROM journal_snapshots; DELETE FROM journal_writers; COMMIT`)
	c.untilReported("database rewound")
	c.expectAll([]string{"a", "b"}, 0, 0)
	c.addToBoth("initiator", "a", "b")
	c.expectAll([]string{"a", "b"}, 0, 1)
}

func TestTransactionsOfSeveralTypesSendInTheOrderOfTheirCommits(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, db store.Store) {
		const callers, calls = 16, 20
		counters, journals := entity.Stored[int]("counter"), entity.Stored[[]int]("journal")
		next := entity.Method(counters, "next", func(n *int, _ entity.Ctx, _ int) (int, error) { *n++; return *n, nil })
		note := entity.Method(journals, "note", func(all *[]int, _ entity.Ctx, n int) ([]int, error) {
			*all = append(*all, n)
			return *all, nil
		})
		number := func(own *int, c entity.Ctx, _ int) (_ int, err error) {
			*own, err = next(c, counters.On(c), "main", 0)
			if err != nil {
				return 0, err
			}
			return *own, note.Send(c, journals.On(c), "main", *own)
		}
		types := []*entity.Type[int]{entity.Stored[int]("invoice"), entity.Stored[int]("refund")}
		issue := []entity.Op[int, int, int]{entity.Transaction(types[0], "issue", number), entity.Transaction(types[1], "issue", number)}
		ctx, err := entity.Join(t.Context(), startNode(t, db), entity.Sharding{Shards: 2}, counters, journals, types[0], types[1])
		must(t, err)
		var all sync.WaitGroup
		for i := range callers {
			all.Go(func() {
				for range calls {
					if _, err := issue[i%2](ctx, types[i%2].From(ctx).WithTimeout(time.Minute), fmt.Sprint(i), 0); err != nil {
						t.Error(err)
					}
				}
			})
		}
		all.Wait()
		got, err := note.CallDurable(ctx, journals.From(ctx).WithTimeout(time.Minute), "main", callers*calls+1)
		must(t, err)
		if len(got) != callers*calls+1 || !slices.IsSorted(got) {
			t.Errorf("the journal has %v, want all numbers in order", got)
		}
	})
}
