package cassandra

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// A journal spreads a batch over its entities' partitions. It shows no commit before its messages have arrived:
// otherwise a caller's next send could overtake the messages of its last call.
type journal struct {
	entities *entities
	relay    *relay
	settler  *settler
}

// Commit implements [driver.Journal]. Each write is a transaction of its own.
func (j journal) Commit(ctx context.Context, b driver.Batch) error {
	if err := b.Check(); err != nil {
		return err
	}
	commits := make([]commit, len(b.Writes))
	errs := cql.Each(len(commits), func(i int) error {
		commits[i] = commit{entities: j.entities, relay: j.relay, settler: j.settler, write: &b.Writes[i], writer: writerGroup(b.Writer)}
		return commits[i].run(ctx, j.entities.partition(b.TypeID(), b.Writes[i].Entity))
	})
	failure := j.conclude(ctx, slices.DeleteFunc(commits, func(c commit) bool { return c.applied == nil }))
	refused := driver.Refusals{}
	for i, err := range errs {
		if driver.Refused(err) {
			refused[i] = err
		} else {
			failure = cmp.Or(failure, err)
		}
	}
	if failure != nil || len(refused) == 0 {
		return failure
	}
	return refused
}

// conclude relays the outboxes of applied commits, and removes the hints that have become false.
func (j journal) conclude(ctx context.Context, commits []commit) error {
	var firstRows []outboxRow
	var obsolete, outboxes []hint.Key
	for _, c := range commits {
		obsolete = append(obsolete, c.applied.obsolete...)
		if !c.deferred {
			firstRows = append(firstRows, c.outbox[:min(1, len(c.outbox))]...)
			outboxes = append(outboxes, outboxHints(c.applied.hints)...)
		}
	}
	err := j.relay.relayRows(ctx, firstRows)
	if err == nil {
		err = cql.ForAll(commits, func(c commit) error {
			if c.deferred {
				return j.relay.publisher.take(ctx, c)
			}
			return j.relay.finish(ctx, &c.applied.entity)
		})
	}
	if err == nil {
		obsolete = append(obsolete, outboxes...)
	}
	j.entities.hints.Remove(ctx, obsolete...)
	return err
}

// Capabilities implements [driver.Journal]. A load lists keys only for a new entity, which has none.
func (journal) Capabilities() driver.Capabilities {
	return driver.Capabilities{ListsKeys: true, KeepsTraces: true}
}

// Load implements [driver.Journal]. A query with an Epoch first fences out earlier owners.
func (j journal) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	if err := driver.CheckLoad(r, queries); err != nil {
		return nil, err
	}
	found, err := cql.MapAll(queries, func(q driver.Query) (driver.History, error) { return j.load(ctx, r, q) })
	floor := sync.OnceValues(func() (int64, error) { return heads{j.entities.db, r}.read(ctx, purgeFloor) })
	for i := range found { // after the loads, because a purge raises the floor before it erases the entity
		if err == nil && found[i].Head == 0 && queries[i].Snapshot {
			found[i].Floor, err = floor()
		}
	}
	return found, err
}

// load expects an entity to be new if the last one of its type was. A wrong guess costs one refused transaction.
func (j journal) load(ctx context.Context, r driver.TypeID, q driver.Query) (found driver.History, _ error) {
	p, recovers := j.entities.partition(r, q.Entity), q.Epoch != driver.Epoch{}
	if recovers && j.entities.lastWasNew.Get(r) && j.entities.cache.Get(p).version == 0 {
		isNew, err := j.entities.claimNew(ctx, p, q.Epoch)
		if isNew && q.Key != "" {
			found.Result, found.List = new(driver.Result), &driver.KeyList{Asked: q.Key}
		}
		if isNew || err != nil {
			return found, err
		}
	}
	found, err := j.entities.stream(p).load(ctx, q)
	if err != nil {
		return found, err
	}
	err = j.finish(ctx, r, q.Entity)
	if recovers {
		j.entities.lastWasNew.Put(r, j.entities.cache.Get(p).mail.Purged) // it has nothing but a claim
	}
	return found, err
}

// Results implements [driver.Journal].
func (j journal) Results(ctx context.Context, r driver.TypeID, commands []driver.ResultQuery) ([]driver.Result, error) {
	for _, c := range commands {
		if !strings.HasPrefix(c.Key, driver.CommitKey("")) { // an owner reads other results only after a Load or Commit
			continue
		}
		p := j.entities.partition(r, c.Entity)
		if _, err := j.entities.read(ctx, p, p.DB.Serial); err != nil {
			return nil, err
		}
	}
	found, err := j.entities.results(ctx, r, commands)
	if err != nil {
		return nil, err
	}
	return found, cmp.Or(cql.Each(len(commands), func(i int) error {
		if found[i].Key == "" && commands[i].TraceAt == 0 {
			return nil
		}
		return j.finish(ctx, r, commands[i].Entity)
	})...)
}

// ResultKeys implements [driver.Journal].
func (j journal) ResultKeys(ctx context.Context, r driver.TypeID, entity, after string, limit int) ([]string, error) {
	return j.entities.stream(j.entities.partition(r, entity)).resultKeys(ctx, after, limit)
}

// ExpireResults deletes nothing: Cassandra expires results by their TTL.
func (journal) ExpireResults(context.Context, int) (int, error) { return 0, nil }

func (j journal) finish(ctx context.Context, r driver.TypeID, key string) error {
	p := j.entities.partition(r, key)
	e, err := j.entities.peek(ctx, p, p.DB.Quorum)
	if err != nil {
		return err
	}
	j.entities.remember(e)
	return j.relay.finish(ctx, &e)
}

// ShardEvents implements [driver.Journal]. It returns no events of workflow runs, and fails for a type whose feeds are off.
func (j journal) ShardEvents(ctx context.Context, s driver.Shard, after int64, limit int) ([]driver.ShardEvent, error) {
	if err := driver.CheckList(s, "", limit); err != nil {
		return nil, err
	}
	r, room := driver.TypeID{Cluster: s.Cluster, Type: s.Type}, cql.PageRoom{Items: limit, Bytes: driver.PageBytes}
	var mode feedMode
	_, err := j.entities.db.modePartition(r).Read(ctx, &mode)
	if err != nil || mode.Off != 0 {
		return nil, cmp.Or(err, feedsOffError(r))
	}
	var page []driver.ShardEvent
	for room.Left() {
		events, err := j.relay.feeds.read(ctx, j.relay.feeds.partition(r, s.ID), cql.Span{First: after + 1, Last: math.MaxInt64}, room)
		if err != nil || len(events) == 0 {
			return page, err
		}
		kept, err := cql.MapAll(events, func(one driver.ShardEvent) (bool, error) {
			p := j.entities.partition(r, one.Entity)
			e, err := j.entities.peek(ctx, p, p.DB.Quorum)
			return e.header.Pruned < one.Seq && one.Seq <= e.header.Last, err
		})
		if err != nil {
			return nil, err
		}
		for i, one := range events {
			if kept[i] {
				page = append(page, one)
				room.Use(len(one.Data))
			}
			after = one.Position
		}
	}
	return page, nil
}
