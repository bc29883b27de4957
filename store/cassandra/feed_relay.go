package cassandra

import (
	"context"
	"maps"
	"slices"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// A relay carries outboxes to inboxes and feeds.
type relay struct {
	entities  *entities
	feeds     *feeds
	modes     *feedModes
	publisher *publisher
	turns     cql.Turns // of outboxes
	inboxes   appends[struct{}]
	done      cql.Cache[partition, int64] // outbox rows up to this number are relayed
}

// finish relays what is left of an entity's last outbox, and of those of its transaction's participants.
func (r *relay) finish(ctx context.Context, e *entity) error {
	for _, o := range e.mail.Awaits {
		if err := r.finishRows(ctx, e.sibling(entityName{o.Type, o.Key}), o.Rows, e.db.Serial); err != nil {
			return err
		}
	}
	return r.finishRows(ctx, e.partition, e.mail.Outbox, e.db.Serial)
}

// finishRows may read at QUORUM if the outbox is known to have reached one.
func (r *relay) finishRows(ctx context.Context, p partition, outbox cql.Span, level gocql.Consistency) error {
	for r.done.Get(p) < outbox.Last {
		if err := r.relayNext(ctx, p, outbox, level); err != nil {
			return err
		}
	}
	return nil
}

func (r *relay) relayNext(ctx context.Context, p partition, outbox cql.Span, level gocql.Consistency) error {
	release, err := r.turns.Take(ctx, p.Partition)
	if err != nil {
		return err
	}
	defer release()
	next := max(outbox.First, r.done.Get(p)+1)
	if next > outbox.Last {
		return nil
	}
	stored, found, err := cql.First(ctx, p.Rows(`part = 'outbox' AND key = '' AND seq >= ? AND seq <= ? LIMIT 1`, next, outbox.Last).Consistency(level))
	if err != nil {
		return err
	}
	if !found {
		r.done.Put(p, outbox.Last)
		return nil
	}
	row := outboxRow{from: p, outbox: outbox, number: stored.Seq}
	if err := cql.Decode(stored.Data, &row); err != nil {
		return err
	}
	err = r.relayRows(ctx, []outboxRow{row})
	if err == nil && len(row.Events) > 0 { // the row's writer may have crashed, and then sends no signal
		r.publisher.signal(r.feeds.partition(p.Ring, row.Shard))
	}
	return err
}

// relayRows relays the next row of several outboxes, with one append for each inbox and feed.
func (r *relay) relayRows(ctx context.Context, rows []outboxRow) error {
	byFeed := map[partition][]outboxRow{}
	var deletions []cql.PlainWrite
	for _, row := range rows {
		if !row.empty() {
			feed := r.feeds.partition(row.from.Ring, row.Shard)
			byFeed[feed] = append(byFeed[feed], row)
		}
		deletions = append(deletions, row.deletion(time.Now()))
	}
	err := r.deliverRows(ctx, rows)
	if err != nil {
		return err
	}
	err = cql.ForAll(slices.Collect(maps.Keys(byFeed)), func(p partition) error { return r.publish(ctx, p, byFeed[p]) })
	if err != nil {
		return err
	}
	if err := cql.WritePlain(ctx, r.entities.db.DB, deletions...); err != nil {
		return err
	}
	for _, row := range rows {
		r.done.Put(row.from, row.number)
	}
	return nil
}

// deliverRows appends the messages of some rows to their inboxes.
func (r *relay) deliverRows(ctx context.Context, rows []outboxRow) error {
	inboxes := map[partition][]group{}
	for _, row := range rows {
		r.address(inboxes, row.from.Ring.Cluster, row.token(), row.barrier(), row.Messages)
	}
	return cql.ForAll(slices.Collect(maps.Keys(inboxes)), func(p partition) error { return r.appendToInbox(ctx, p, inboxes[p]) })
}

// address adds one group for each recipient of the messages.
func (r *relay) address(to map[partition][]group, cluster string, t token, barrier outboxID, messages []message) {
	own := map[partition][]message{}
	for _, m := range messages {
		p := r.entities.recipient(cluster, m.Type, string(m.Entity))
		m.Outbox = barrier
		own[p] = append(own[p], m)
	}
	for p, messages := range own {
		to[p] = append(to[p], group{token: t, messages: messages})
	}
}

// appendToInbox is deliver in a transaction that concurrent relays share.
func (r *relay) appendToInbox(ctx context.Context, p partition, groups []group) error {
	_, err := r.inboxes.do(ctx, p, groups, func(groups []group) (none struct{}, _ error) {
		e, err := r.entities.peek(ctx, p, p.db.Quorum)
		if err != nil {
			return none, err
		}
		return none, r.deliver(ctx, e, groups)
	})
	return err
}

// deliver appends the groups that an inbox has not had.
func (r *relay) deliver(ctx context.Context, e entity, groups []group) (err error) {
	for _, run := range cql.Chunks(groups, appendGroups, appendBytes, group.size) {
		if e, err = r.deliverRun(ctx, e, run); err != nil {
			return err
		}
	}
	return nil
}

func (r *relay) deliverRun(ctx context.Context, e entity, groups []group) (entity, error) {
	for attempt := 0; ; attempt++ {
		missing, err := e.inbox.Receipts.missing(ctx, e.partition, groups)
		if err != nil {
			return e, err
		}
		if len(missing) == 0 { // perhaps on one replica only: a serial read completes that append
			r.entities.endReservation(ctx, e)
			return r.entities.peek(ctx, e.partition, e.db.Serial)
		}
		t := begin(e)
		t.sender, t.before = true, t.inbox.Receipts.record(e.partition, missing)
		for _, g := range missing {
			for _, m := range g.messages {
				t.add(m)
			}
		}
		var applied bool
		if mustWait := t.owner && e.header.isPrepared(); !mustWait {
			applied, err = r.entities.run(ctx, t)
		}
		if applied || err != nil {
			return t.entity, err
		}
		cql.BackOff(ctx, attempt)
		if len(t.added[timed]) > 0 {
			e, err = r.entities.readAfterConflict(ctx, e, e.db.Quorum)
		} else { // immediate messages reserve nothing, since that would refuse a commit
			e, err = r.entities.peek(ctx, e.partition, e.db.Quorum)
		}
		if err != nil {
			return e, err
		}
	}
}

// publish appends to a feed, and leaves a hint for each range of pruned events.
func (r *relay) publish(ctx context.Context, feed partition, rows []outboxRow) error {
	var groups []group
	for _, row := range rows {
		if len(row.Events) > 0 {
			groups = append(groups, group{token: row.token(), events: row.Events})
		}
	}
	head, err := r.feeds.append(ctx, feed, groups)
	if err != nil {
		return err
	}
	var pruned []hint.Hint
	for _, row := range rows {
		if row.Pruned == (cql.Span{}) {
			continue
		}
		for i, events := range row.prunedByFeed(head) {
			ref := hint.Ref{Class: hint.PrunedClass + feed.Ring.Type, Nonce: int64(i)}
			h := (&entity{partition: row.from}).hint(ref, driver.Position{ID: row.number})
			h.Pruned = events
			pruned = append(pruned, h)
		}
	}
	return r.entities.hints.AddAnywhere(ctx, pruned)
}

// catchUp finishes an entity's outbox, and publishes to its feed the events that it lacks, a page at a time.
// shard names the feed if the entity has none yet.
func (r *relay) catchUp(ctx context.Context, e entity, shard string) (entity, error) {
	return r.catchUpWhile(ctx, e, shard, (*entity).feedLags)
}

// catchUpUnless is catchUp, unless the type's feeds are off. It then only releases the copies of pruned events.
func (r *relay) catchUpUnless(ctx context.Context, e entity, shard string, off bool) (entity, error) {
	if off {
		return r.catchUpWhile(ctx, e, shard, (*entity).feedKeepsPruned)
	}
	return r.catchUp(ctx, e, shard)
}

func (r *relay) catchUpWhile(ctx context.Context, e entity, shard string, needed func(*entity) bool) (entity, error) {
	for relayed := []hint.Key(nil); ; {
		if err := r.finish(ctx, &e); err != nil {
			return e, err
		}
		r.entities.hints.Remove(ctx, relayed...)
		if !needed(&e) {
			return e, nil
		}
		t, err := r.nextPage(ctx, e, shard)
		if err != nil {
			return e, err
		}
		if e, err = r.entities.advance(ctx, t); err != nil {
			return e, err
		}
		relayed = outboxHints(t.hints)
	}
}

// nextPage reads the events before the header that the transaction depends on. Committed events never
// change, and a busy owner then has little time to refuse it.
func (r *relay) nextPage(ctx context.Context, e entity, shard string) (*mutation, error) {
	after := e.mail.Published
	page, times, err := r.entities.stream(e.partition).loadWithTimes(ctx, driver.Query{After: after, Limit: driver.MaxPage})
	if err != nil {
		return nil, err
	}
	now, err := r.entities.read(ctx, e.partition, e.db.Quorum)
	if err != nil {
		return nil, err
	}
	if now.mailText == e.mailText && len(page.Events) > 0 {
		now.contention = e.contention
		e = now
	}
	t := begin(e)
	if e.mail.Staged != (staging{}) {
		t.unstage()
		return t, nil
	}
	update := t.publish(shard, page.Events)
	for i := range update.Events {
		update.Events[i].Time = times[i]
	}
	rows := outboxRows(nil, update)
	if len(page.Events) == 0 {
		t.mail.Published = max(after, e.header.Last)
	}
	t.openOutbox(rows)
	t.storeOutbox(rows)
	t.list()
	return t, nil
}
