package postgres

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/store"
)

// Commit implements [store.Journal].
func (s *Store) Commit(ctx context.Context, b store.Batch) error {
	if err := b.Check(); err != nil {
		return err
	}
	q := script{sql: make([]byte, 0, 1024+400*len(b.Writes))} // enough for small events
	q.add(`SELECT CASE WHEN journal_commit($1) THEN $2 END`, commitArguments(b), mailCall(b))
	err := s.data.run(ctx, &q)
	if err == nil {
		return nil
	}
	if refused := refusals(b, err); len(refused) > 0 {
		return refused
	}
	if refused := mailRefusals(err); len(refused) > 0 {
		return refused
	}
	return unknown("commit to", b.Ring().String(), err)
}

// refusals decodes the exception with which journal_commit rolls a batch back.
func refusals(b store.Batch, err error) store.Refusals {
	refused := store.Refusals{}
	for _, item := range raised(err, "TR001") {
		var i, tenure int
		var head int64
		var claimed store.Epoch
		if _, err := fmt.Sscan(item, &i, &head, &tenure, &claimed.Term, &claimed.N); err != nil || i < 0 || i >= len(b.Writes) {
			return nil
		}
		if err := b.Writes[i].Admit(claimed, head); err != nil {
			refused[i] = err
		}
	}
	return refused
}

type recordColumns struct {
	entity, seq, name, sum column
	blobs
}

func (c *recordColumns) record(payload *[]byte, entity string, r store.Record) {
	c.entity.text(entity)
	c.seq.int(r.Seq)
	c.name.text(r.Name)
	c.sum.int(int64(r.Checksum))
	c.add(payload, r.Data)
}

func (c *recordColumns) arguments() argumentList {
	return argumentList{c.entity, c.seq, c.name, c.sum, c.at, c.size}
}

// tenureColumns lists the distinct tenures of a batch, and counts the events of each.
type tenureColumns struct {
	shard, term, n column
	index          map[store.Tenure]int64
	events         []int64
}

// add returns the index of t, counted from 1.
func (c *tenureColumns) add(t store.Tenure) int64 {
	i, ok := c.index[t]
	if !ok {
		c.shard.text(t.Shard.ID)
		c.term.int(int64(t.Epoch.Term))
		c.n.int(int64(t.Epoch.N))
		c.events = append(c.events, 0)
		i = int64(len(c.events))
		c.index[t] = i
	}
	return i
}

func (c *tenureColumns) arguments() argumentList {
	var events column
	for _, n := range c.events {
		events.int(n)
	}
	return argumentList{c.shard, c.term, c.n, events}
}

func commitArguments(b store.Batch) argumentList {
	var (
		payload                            []byte
		tenures                            = tenureColumns{index: make(map[store.Tenure]int64, len(b.Writes))}
		entity, tenure, after              column
		events, snapshots                  recordColumns
		eventTenure, offset, origin, prune column
		resultEntity, key, ttl             column
		results                            blobs
	)
	payload = make([]byte, 0, 128*len(b.Writes))
	for _, w := range b.Writes {
		t := tenures.add(w.Tenure)
		entity.text(w.Entity)
		tenure.int(t)
		after.int(w.After)
		for _, e := range w.Events {
			tenures.events[t-1]++
			events.record(&payload, w.Entity, e)
			eventTenure.int(t)
			offset.int(tenures.events[t-1])
		}
		if w.Snapshot != nil {
			snapshots.record(&payload, w.Entity, w.Snapshot.Record)
			origin.int(w.Snapshot.Origin)
			prune.int(w.Prune)
		}
		for _, r := range w.Results {
			resultEntity.text(w.Entity)
			key.text(r.Key)
			ttl.int(r.TTL.Milliseconds())
			results.add(&payload, r.Data)
		}
	}
	return argumentList{
		b.Ring().Cluster, b.Ring().Type, b.Writer, b.Number, payload,
		tenures.arguments(),
		entity, tenure, after,
		events.arguments(), eventTenure, offset,
		snapshots.arguments(), origin, prune,
		resultEntity, key, ttl, results.at, results.size,
	}
}
