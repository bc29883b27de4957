package service

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

const coldEntities = 1 << 30

// withDelay gives f a cluster whose requests take some further virtual time for each occurrence of a text.
func withDelay(t *testing.T, nodes, types int, text string, each time.Duration, f func(t *testing.T, w *cluster)) {
	tier.Need(t, tier.Postgres)
	onPostgres(t, shape{types: types, shards: 10, indexed: true}, func(t *testing.T, w *cluster) {
		w.start(nodes, "1", time.Second)
		w.touch(60*types, w.command)
		if !eventually(time.Minute, func() bool { return w.find(w.anyNode(), 0) == nil }) {
			t.Fatal(w.find(w.anyNode(), 0))
		}
		w.delay.Store(new(func(sql string) time.Duration { return each * time.Duration(strings.Count(sql, text)) }))
		f(t, w)
	})
}

func (s *service) find(n *node, _ int) error {
	for _, err := range s.wealth.Find(bg, n.entities[0], entity.IndexQuery{Prefix: entity.IndexKey{1000}}) {
		return err
	}
	return nil
}

func wantQuantile(t *testing.T, o *outcome, q float64, limit time.Duration) {
	t.Helper()
	must(t, o.failure)
	t.Logf("quantile %v: %v of %v", q, o.quantile(q), o)
	if o.quantile(q) >= limit {
		t.Errorf("want less than %v", limit)
	}
}

func TestColdLoadsRunSideBySide(t *testing.T) {
	for _, types := range []int{6, 1} {
		t.Run(fmt.Sprint(types, " types"), func(t *testing.T) {
			withDelay(t, 1, types, ",t,", 2*time.Millisecond, func(t *testing.T, w *cluster) { // the text asks for a snapshot
				wantQuantile(t, w.offer(700, coldEntities, w.view, sleep(3*time.Second)), 0.5, 15*time.Millisecond)
			})
		})
	}
}

func TestSlowFindsDelayNoLoads(t *testing.T) {
	withDelay(t, 1, 6, ",wealth,", 100*time.Millisecond, func(t *testing.T, w *cluster) {
		finds := w.offer(20, 1, w.find, func() {
			wantQuantile(t, w.offer(100, coldEntities, w.view, sleep(15*time.Second)), 0.9, 25*time.Millisecond)
		})
		wantQuantile(t, finds, 0.5, 400*time.Millisecond)
	})
}

// The check of a transaction's Find has the index's lock until its commit, so those of all nodes take turns.
func TestTransactionsWithFindDelayNoOtherTypes(t *testing.T) {
	withDelay(t, 5, 6, "", 0, func(t *testing.T, w *cluster) {
		lock := make(chan struct{}, 1)
		w.delay.Store(new(func(sql string) time.Duration {
			if strings.Contains(sql, "journal_apply") && strings.Contains(sql, ",wealth") {
				lock <- struct{}{}
				time.Sleep(5 * time.Millisecond)
				<-lock
			}
			return 0
		}))
		audit := func(n *node, i int) error { return errorOf(w.audit(bg, n.entities[0], fmt.Sprint("e", i), none{})) }
		change := func(n *node, i int) error { return w.command(n, i/5*6+1+i%5) }
		audits := w.offer(300, 60, audit, func() {
			wantQuantile(t, w.offer(500, 300, change, sleep(2*time.Second)), 0.5, 10*time.Millisecond)
		})
		must(t, audits.failure)
	})
}

func TestAFrozenConnectionStallsNoSharedLoads(t *testing.T) {
	withDelay(t, 1, 6, "", 0, func(t *testing.T, w *cluster) {
		var frozen atomic.Bool
		w.delay.Store(new(func(sql string) time.Duration {
			if isShared := strings.Contains(sql, "journal_read_all") && strings.Contains(sql, "lock_timeout"); !isShared {
				return time.Millisecond
			}
			earlier := frozen.Swap(true)
			if earlier {
				return time.Millisecond
			}
			return 20 * time.Second
		}))
		o := w.offer(1000, coldEntities, w.view, sleep(2*time.Second))
		wantQuantile(t, o, 1, 2*time.Second)
		wantQuantile(t, o, 0.95, 50*time.Millisecond)
		if !frozen.Load() {
			t.Error("no request was shared")
		}
	})
}
