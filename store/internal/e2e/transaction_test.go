package e2e

import (
	"fmt"
	"sync"
	"testing"
	"time"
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
