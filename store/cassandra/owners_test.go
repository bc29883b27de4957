//go:build acceptance

package cassandra_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// rotation gives each of n entities the key of its neighbor.
func (f *fixture) rotation(n, round int) driver.Batch {
	var writes []driver.Write
	for i := range n {
		writes = append(writes, f.keyed(fmt.Sprint("e", i), int64(round), fmt.Sprint("k", (i+round)%n)))
	}
	return together(fmt.Sprint("round", round), writes...)
}

// rotate repeats a transaction that a busy machine has let readers abort.
func (f *fixture) rotate(n, round int) {
	f.retry(func(context.Context) error { return f.db.CommitAll(f.Context(), f.rotation(n, round)) })
}

func (k keyspace) swappedKeys(t *testing.T) {
	for _, n := range []int{2, 3} {
		f := newFixture(t, k.open(t))
		f.rotate(n, 0)
		stop := repeat(t, func(ctx context.Context, i int64) error {
			page, err := f.db.IndexRows(ctx, f.ring, driver.IndexRange{Index: "i", From: "k0", To: "k0\xff", Reverse: i%2 == 0, Limit: 1 + int(i%3)})
			if err == nil && len(page) != 1 {
				return fmt.Errorf("lookup %d among %d entities found %v", i, n, page)
			}
			return err
		})
		for round := 1; round < size(60, 300); round++ {
			f.rotate(n, round)
		}
		stop()
	}
}

// A distantConn delays each request by 30 ms. The driver writes whole frames.
type distantConn struct{ net.Conn }

func (distantConn) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	return distantConn{conn}, err
}

func (c distantConn) Write(p []byte) (int, error) {
	frame := slices.Clone(p)
	time.AfterFunc(30*time.Millisecond, func() { _, _ = c.Conn.Write(frame) })
	return len(p), nil
}

// manyKeys has a reader that aborts the transaction once that is overdue.
func (k keyspace) manyKeys(t *testing.T) {
	f := newFixture(t, k.openWith(t, func(c *gocql.ClusterConfig) { c.ProtoVersion, c.Dialer = 4, distantConn{} }))
	f.rotate(100, 0)
	stop := repeat(t, func(ctx context.Context, _ int64) error {
		_, err := f.db.KeyOwners(ctx, f.ring, []driver.UniqueKey{{Index: "i", Key: "k1"}})
		return err
	})
	began := time.Now()
	f.rotate(100, 1)
	t.Log("100 keys were passed on in", time.Since(began))
	stop()
	f.equal("owners", []any{f.keyOwner("k0"), f.keyOwner("k1"), len(f.entries())}, "[e99 e0 100]")
	var writes []driver.Write
	for i := range 11 {
		writes = append(writes, f.keyed(fmt.Sprint("large", i), 0, numberedKeys(i, driver.MaxIndexKeys)...))
	}
	err := f.db.CommitAll(t.Context(), together("large", writes...))
	refused, _ := errors.AsType[driver.Refusals](err)
	f.equal(fmt.Sprint("1,100 keys: ", err), errors.Is(refused[0], store.ErrBadArgument), true)
}

func numberedKeys(group, n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprintf("%d-%02d", group, i))
	}
	return keys
}

// rivalKeys has transactions on different entities want the same keys.
func (k keyspace) rivalKeys(t *testing.T) {
	f := newFixture(t, k.open(t))
	for round := range 5 {
		keys, errs := numberedKeys(round, 6), make([]error, 3)
		var writers sync.WaitGroup
		for i := range errs {
			name := fmt.Sprint(round, "-", i)
			b := together(name, f.keyed(name+"a", 0, keys[:3]...), f.keyed(name+"b", 0, keys[3:]...))
			writers.Go(func() {
				errs[i] = store.ErrUnknown
				for try := 0; try < 5 && errors.Is(errs[i], store.ErrUnknown); try++ {
					errs[i] = f.db.CommitAll(t.Context(), b)
				}
			})
		}
		writers.Wait()
		winner := fmt.Sprint(round, "-", slices.Index(errs, nil))
		f.equal("other outcomes than ErrKeyTaken", slices.DeleteFunc(errs, func(err error) bool {
			refused, _ := errors.AsType[driver.Refusals](err)
			return errors.Is(cmp.Or(refused[0], refused[1]), store.ErrKeyTaken)
		}), "[<nil>]")
		f.equal("owners", f.keyOwner(keys[0])+f.keyOwner(keys[5]), winner+"a"+winner+"b")
	}
}
