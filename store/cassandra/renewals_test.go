//go:build acceptance

package cassandra_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// ringTTL is so long that only the test's clock ends a lease.
const ringTTL = 10 * time.Hour

// A leasedRing has three runners. Runner i has the token i+1.
type leasedRing struct {
	*fixture
	shift, requests, transactions atomic.Int64
}

func (k keyspace) leasedRing(t *testing.T) *leasedRing {
	r := new(leasedRing)
	name := rand.Text()
	hook := answerHook(func(statements []string, values [][]any) {
		if strings.Contains(fmt.Sprint(values[0]), name) {
			r.requests.Add(1)
			r.transactions.Add(int64(strings.Count(statements[0], " IF ")))
		}
	})
	db := k.openWith(t, func(c *gocql.ClusterConfig) { c.QueryObserver, c.BatchObserver = hook, hook })
	db.StopClock(time.Now())
	db.ShiftClock(&r.shift)
	r.fixture = &fixture{TB: t, db: db, ring: driver.TypeID{Cluster: name, Type: "t"}}
	for i := range 3 {
		must(db.AcquireRingLease(t.Context(), r.ring, driver.RingLease{Runner: fmt.Sprint(i)}, ringTTL))
	}
	r.transactions.Store(0)
	return r
}

func (r *leasedRing) keep(runner int) error {
	return r.db.RenewRingLease(r.Context(), r.ring, driver.RingLease{Runner: fmt.Sprint(runner)}, store.Token(runner+1), ringTTL)
}

// renew lets a fifth of the TTL pass before each round.
func (r *leasedRing) renew(rounds int, runners ...int) {
	for range rounds {
		r.shift.Add(int64(ringTTL / 5))
		for _, runner := range runners {
			r.equal("renewal", r.keep(runner), nil)
		}
	}
}

func (r *leasedRing) left() (all []time.Duration) {
	leases, _, err := r.db.Table(r.Context(), r.ring)
	for _, lease := range must(leases, err) {
		all = append(all, lease.Left)
	}
	return all
}

// rewriteAsRelease040 drops the field that this release does not know.
func (r *leasedRing) rewriteAsRelease040() {
	const where = ` WHERE kind = 'ring' AND cluster = ? AND type = 't' AND id = ''`
	var header []byte
	must(0, r.db.Session().Query(`SELECT header FROM $keyspace.troupe_records`+where, r.ring.Cluster).Scan(&header))
	header = regexp.MustCompile(`,"expires":"[^"]*"`).ReplaceAll(header, nil)
	must(0, r.db.Session().Query(`UPDATE $keyspace.troupe_records SET header = ?`+where+` IF version > 0`, header, r.ring.Cluster).Exec())
}

func (k keyspace) ringRenewals(t *testing.T) {
	t.Run("NeedFewTransactions", func(t *testing.T) {
		r := k.leasedRing(t)
		r.renew(55, 0, 1, 2)
		r.equal("transactions of 165 renewals", r.transactions.Load(), 6)
		r.renew(4, 0, 1)
		r.equal("time left", r.left(), []time.Duration{ringTTL, ringTTL, ringTTL / 5})
		r.renew(1, 0, 1)
		r.equal("an expired lease is lost", errors.Is(r.keep(2), store.ErrLeaseLost), true)
		must(0, k.open(t).ReleaseRingLease(t.Context(), r.ring, "1", 2))
		r.equal("a lease that another store has released is lost", errors.Is(r.keep(1), store.ErrLeaseLost), true)
		r.equal("time left", r.left(), []time.Duration{ringTTL})
	})
	t.Run("LateWriteDoesNotCount", func(t *testing.T) {
		r := k.leasedRing(t)
		r.shift.Add(int64(ringTTL - 1))
		r.equal("renewal", r.keep(0), nil)
		r.equal("transactions", r.transactions.Load(), 1)
	})
	t.Run("StoredByRelease040", func(t *testing.T) {
		r := k.leasedRing(t)
		r.renew(10, 0, 1, 2)
		r.rewriteAsRelease040()
		r.equal("time left after the upgrade", r.left(), []time.Duration{8 * ringTTL, 8 * ringTTL, 8 * ringTTL})
		r.renew(40, 0)
		r.equal("time left later", r.left(), []time.Duration{ringTTL})
	})
	t.Run("ManyLocksNeedFewRequests", func(t *testing.T) {
		r := k.leasedRing(t)
		var shards []string
		for i := range 300 {
			shards = append(shards, fmt.Sprintf("%03d", i))
		}
		must(0, r.db.Claim(t.Context(), driver.Ownership{Shard: r.ring.Shard("123"), Epoch: driver.Epoch{Term: 7, N: 7}}))
		r.requests.Store(0)
		locks := must(r.db.LockShards(t.Context(), r.ring, "0", 1, shards))
		r.equal("epoch of the claimed shard", locks[123].Epoch, driver.Epoch{Term: 7, N: 8})
		r.equal("requests", r.requests.Load(), 18)
	})
}
