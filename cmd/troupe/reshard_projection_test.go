//go:build full || acceptance

package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store/driver"
)

// A readModel lists the events of several projections in the order of their commits.
type readModel struct {
	*resharding
	sql *sql.DB
}

func (r *resharding) newReadModel() readModel {
	db, err := drivers.Stores["sqlite"].OpenSQL("sqlite:" + filepath.Join(r.TempDir(), "model.db"))
	r.check(err)
	r.Cleanup(func() { _ = db.Close() })
	m := readModel{r, db}
	m.exec(`PRAGMA synchronous = off; CREATE TABLE seen (projection text, entity text, seq bigint)`)
	return m
}

func (m readModel) exec(statement string) {
	_, err := m.sql.ExecContext(m.ctx, statement)
	m.check(err)
}

func (m readModel) join(n *troupe.Node, c *entity.Client[int], name string) *projection.Projection {
	handle := func(ctx context.Context, tx *sql.Tx, events []projection.Event) (err error) {
		for i := 0; i < len(events) && err == nil; i++ {
			_, err = tx.ExecContext(ctx, `INSERT INTO seen VALUES ($1, $2, $3)`, name, events[i].Entity, events[i].Seq)
		}
		return err
	}
	reset := func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, `DELETE FROM seen WHERE projection = $1`, name)
		return err
	}
	p, err := projection.Join(n, c, projection.Config{Name: name, Workers: 3, Handler: projection.ExactlyOnce(m.sql, handle, reset)})
	m.check(err)
	return p
}

func seqsUpTo(last int) (seqs []string) {
	for seq := 1; seq <= last; seq++ {
		seqs = append(seqs, fmt.Sprint(seq))
	}
	return seqs
}

func (m readModel) wantInOrder(name string, ids []string, last int) {
	m.Helper()
	for _, id := range ids {
		var seqs string
		m.eventually("the events of "+id+" in "+name, last, func() any {
			m.check(m.sql.QueryRowContext(m.ctx, `SELECT coalesce(group_concat(seq, ' ' ORDER BY rowid), '') FROM seen
				WHERE projection = $1 AND entity = $2`, name, id).Scan(&seqs))
			return min(len(strings.Fields(seqs)), last)
		})
		m.equal("the events of "+id+" in "+name, strings.Fields(seqs), seqsUpTo(last))
	}
}

// Readers of Kinesis have overtaken a parent shard (github.com/harlow/kinesis-consumer/pull/155), also
// after two changes (github.com/apache/flink-connector-aws/pull/145). Those of Kafka have missed new
// partitions (github.com/IBM/sarama/issues/1739, github.com/apache/kafka/pull/10167), and Akka's a lagging
// slice after scaling down (github.com/akka/akka-projection/pull/1012).
func reshardKeepsProjectionsInOrder(r *resharding) {
	ids, model, events := purseIDs(*reshardEntities), r.newReadModel(), 0
	var n *troupe.Node
	var c *entity.Client[int]
	var running, paused *projection.Projection
	for i, shards := range []int{4, 7, 2} {
		if i > 0 {
			r.stop(n)
			r.command("purse", shards, 0)
		}
		n = r.start()
		c = r.join(n, r.sharding(shards))
		running, paused = model.join(n, c, "running"), model.join(n, c, "paused")
		for range 3 {
			events++
			r.pay(c, ids, fmt.Sprint(events), 1)
			if events == 1 {
				r.check(errors.Join(paused.CatchUp(r.ctx), paused.Pause(r.ctx)))
			}
		}
	}
	r.check(paused.Resume(r.ctx))
	model.join(n, c, "new")
	model.wantInOrder("running", ids, events)
	r.check(running.Rebuild(r.ctx))
	r.pay(c, ids, "last", 1)
	r.check(running.CatchUp(r.ctx))
	for _, name := range []string{"running", "paused", "new"} {
		model.wantInOrder(name, ids, events+1)
	}
	r.stop(n)
	r.command("projection.new", 7, exitFailure, "one for each worker")

	model.exec(`DELETE FROM seen; UPDATE troupe_offsets SET offsets = '{}'`) // a restored read model, behind the saved offsets
	n = r.start()
	model.join(n, r.join(n, r.sharding(0)), "running")
	model.wantInOrder("running", ids, events+1)
}

// An orderedHandler notes the first delivery of each event.
type orderedHandler struct {
	failing atomic.Bool // for p1
	mu      sync.Mutex
	seqs    map[string][]string
}

func (h *orderedHandler) handle(_ context.Context, events []projection.Event) error {
	if h.failing.Load() && slices.ContainsFunc(events, func(e projection.Event) bool { return e.Entity == "p1" }) {
		return errors.New("cannot handle it")
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range events {
		if seq := fmt.Sprint(e.Seq); !slices.Contains(h.seqs[e.Entity], seq) {
			h.seqs[e.Entity] = append(h.seqs[e.Entity], seq)
		}
	}
	return nil
}

func (h *orderedHandler) seen(id string) any {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.seqs[id])
}

func (r *resharding) project(n *troupe.Node, c *entity.Client[int], h *orderedHandler) *projection.Projection {
	h.seqs = map[string][]string{}
	p, err := projection.Join(n, c, projection.Config{Name: "ordered", Handler: projection.AtLeastOnce(h.handle, nil)})
	r.check(err)
	return p
}

// The shards that have waited continue by themselves: github.com/awslabs/amazon-kinesis-client/issues/837.
func reshardWithAFailingEvent(r *resharding) {
	ids, h := purseIDs(*reshardEntities), new(orderedHandler)
	r.seed(ids, 4)
	r.command("purse", 7, 0)
	h.failing.Store(true)
	n := r.start()
	c := r.join(n, r.sharding(0))
	r.pay(c, ids, "second", 1)
	p := r.project(n, c, h)
	r.eventually("the failure is reported", true, func() any {
		return strings.Contains(fmt.Sprint(extension.Open((*projection.Projection)(nil)).Waits(n)), "cannot handle it")
	})
	if _, cuts := r.db.(driver.Cutter); cuts {
		r.contains(fmt.Sprint(extension.Open((*projection.Projection)(nil)).Waits(n)), "the later events of all shards wait")
		r.eventually("the events of p2", "[1]", func() any { return h.seen("p2") })
	}
	h.failing.Store(false)
	r.check(p.CatchUp(r.ctx))
	for _, id := range ids {
		r.equal("the events of "+id, h.seen(id), seqsUpTo(2))
	}
	r.wantWakeUps(c, ids)
}

// wantWakeUps checks that a commit names the shard that has its events, so that no worker needs its poll.
func (r *resharding) wantWakeUps(c *entity.Client[int], ids []string) {
	woken := make(chan string, len(ids))
	c.Feed().Watch(func(shards []string) { woken <- shards[0] })
	for _, id := range ids {
		r.pay(c, []string{id}, "third", 1)
		select {
		case shard := <-woken:
			events, err := r.db.ShardEvents(r.ctx, r.storeRing("purse").Shard(shard), 0, driver.MaxPage)
			r.check(err)
			r.equal("shard "+shard+" has the event of "+id, slices.ContainsFunc(events, func(e driver.ShardEvent) bool { return e.Entity == id && e.Seq == 3 }), true)
		case <-time.After(time.Minute):
			r.Fatal("no shard was named")
		}
	}
}

// Readers of Kinesis have waited for ever for a parent shard that was empty
// (github.com/svroonland/zio-kinesis/pull/902) or had expired (github.com/influxdata/telegraf/issues/17871).
func reshardWithDeletedEvents(r *resharding) {
	ids, h := purseIDs(*reshardEntities), new(orderedHandler)
	r.seed(ids, 20)
	r.command("purse", 5, 0)
	r.command("purse", 3, 0) // 5 shards never had an event
	n := r.start()
	c := r.join(n, r.sharding(0))
	r.each(ids[1:], func(id string) error {
		_, err := emptyPurse(r.ctx, c, id, 0)
		return err
	})
	r.pay(c, ids, "second", 1)
	r.check(r.project(n, c, h).CatchUp(r.ctx))
	r.equal("the events of the entity that was kept", h.seen(ids[0]), seqsUpTo(2))
	for _, id := range ids[1:] {
		seqs := h.seen(id).([]string)
		r.equal(fmt.Sprint("the events ", seqs, " of ", id, " end with the new one"), slices.IsSorted(seqs) && slices.Contains(seqs, "3"), true)
	}
}
