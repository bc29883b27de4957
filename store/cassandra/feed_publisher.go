package cassandra

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/storage/optional"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	publishEvery   = 250 * time.Millisecond // for each busy feed; well below doubtAfter
	publishTimeout = 10 * time.Second
	publishOnClose = 2 * time.Second

	// Flush relays up to this many rows at once. For more, it first waits for their publishers, which need far fewer requests.
	flushAtOnce = 8

	// A commit beyond one of these limits relays its outbox itself, which is the backpressure.
	deferredWriteBytes = 64 << 10
	deferredFeedBytes  = 1 << 20 // which also bounds the rows, since each counts for at least 100 bytes
	deferredEntityRows = 64      // after a crash, the next owner relays these one by one
)

// feedDeferrer keeps the embedded field out of the API.
type feedDeferrer = optional.FeedDeferrer

// A publisher relays outboxes to feeds after their commits have returned, many in each append.
//
// Its queues only save reads. Each queued row is also stored in its entity's outbox and has a hint, exactly as after a
// crash during a commit. So if the publisher fails, a scan or the entity's next owner relays the row, on any release.
type publisher struct {
	relay    *relay
	entities *entities
	feeds    *feeds
	ctx      context.Context
	cancel   func()
	running  sync.WaitGroup
	marked   cql.Cache[driver.TypeID, bool] // feedMode.Deferred is stored

	mu          sync.Mutex
	closed      bool
	subscribers map[driver.TypeID][]*optional.FeedSubscriber
	queues      map[partition]*feedQueue // by feed; each has one goroutine
	held        map[partition][]int64    // by entity: the numbers of its rows that are queued or being relayed
}

type feedQueue struct {
	rows  []deferredRow
	bytes int
}

// A deferredRow is an outbox row whose messages have been delivered.
type deferredRow struct {
	outboxRow
	earlier cql.Span // the rows of the same outbox that must be relayed first
	hints   []hint.Key
}

func newPublisher(r *relay) *publisher {
	ctx, cancel := context.WithCancel(context.Background())
	return &publisher{
		relay: r, entities: r.entities, feeds: r.feeds, ctx: ctx, cancel: cancel,
		subscribers: map[driver.TypeID][]*optional.FeedSubscriber{}, queues: map[partition]*feedQueue{}, held: map[partition][]int64{},
	}
}

// Subscribe implements [optional.DeferredFeeds].
func (p *publisher) Subscribe(r driver.TypeID, s optional.FeedSubscriber) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.subscribers[r] = append(p.subscribers[r], &s)
	context.AfterFunc(s.Lifetime, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.subscribers[r] = slices.DeleteFunc(p.subscribers[r], func(other *optional.FeedSubscriber) bool { return other == &s })
	})
}

func (p *publisher) subscribersOf(r driver.TypeID) []*optional.FeedSubscriber {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.subscribers[r])
}

// isDeferrable reports whether a write's outbox is at most one small row, for which no recipient must wait.
func isDeferrable(w *driver.Write) bool {
	bytes := cql.Sum(w.Events, recordSize) + len(w.Events)*len(w.Entity) + cql.Sum(w.Mail.Outbox, func(m driver.Message) int { return len(m.Data) })
	return len(w.Mail.Outbox) <= 1 && len(w.Events) <= driver.MaxPage && bytes <= deferredWriteBytes
}

// accepts reports whether a write's outbox may be left to the publisher.
func (p *publisher) accepts(ctx context.Context, w *driver.Write) (bool, error) {
	r, db := w.TypeID(), p.entities.db
	if db.feedCounts[r.Type] == 0 || !isDeferrable(w) {
		return false, nil
	}
	mayDefer := len(p.subscribersOf(r)) > 0
	if !mayDefer || p.marked.Get(r) {
		return mayDefer, nil
	}
	release, err := p.relay.turns.Take(ctx, db.modePartition(r).Partition)
	if err != nil {
		return false, err
	}
	defer release()
	_, err = db.changeMode(ctx, r, func(mode *feedMode) bool {
		isFirst := !mode.Deferred
		mode.Deferred = true
		return isFirst
	})
	p.marked.Put(r, err == nil)
	return err == nil, err
}

// Holds implements [optional.DeferredFeeds].
func (p *publisher) Holds(r driver.TypeID, entity string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.held[p.entities.partition(r, entity)]) > 0
}

// mayExtend reports whether a commit may add a row to an entity's outbox, instead of waiting until that is relayed.
// If the last row is held, all messages of the outbox have been delivered, so no new one can overtake them.
func (p *publisher) mayExtend(e *entity) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	held := p.held[e.partition]
	return slices.Contains(held, e.mail.Outbox.Last) && len(held) < deferredEntityRows && len(e.mail.Awaits) == 0 && !e.feedLags()
}

func (p *publisher) enqueue(feed partition, row deferredRow) (queued bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.queues[feed]
	if p.closed || feed.ID == "" || q != nil && q.bytes >= deferredFeedBytes {
		return false
	}
	if q == nil {
		q = new(feedQueue)
		p.queues[feed] = q
		p.running.Go(func() { p.run(feed) })
	}
	row.Events = slices.Clone(row.Events)
	for i := range row.Events { // the caller of Commit owns the data
		row.Events[i].Data = slices.Clone(row.Events[i].Data)
	}
	q.rows, q.bytes = append(q.rows, row), q.bytes+100+row.size()
	p.held[row.from] = append(p.held[row.from], row.number)
	return true
}

// run publishes the first row of an idle feed at once, and later ones at intervals.
func (p *publisher) run(feed partition) {
	for rows := p.dequeue(feed); len(rows) > 0; rows = p.dequeue(feed) {
		for some := range slices.Chunk(rows, appendGroups) {
			err := retry(p.ctx, func() error { return p.attempt(feed, some) })
			if err != nil {
				p.warn(feed, len(some), err)
			}
			p.release(some) // before the signal, on which a caller of Holds relies
			p.signal(feed)
		}
		if len(rows) < appendGroups {
			wake.Sleep(p.ctx, publishEvery)
		}
	}
}

// signal wakes the projections' workers that read a feed.
func (p *publisher) signal(feed partition) {
	for _, s := range p.subscribersOf(feed.Ring) {
		s.Published(feed.ID)
	}
}

// warn reports rows that the publisher has given up on. Their hints lead a scan to them.
func (p *publisher) warn(feed partition, commits int, err error) {
	for _, s := range p.subscribersOf(feed.Ring) {
		s.Failed(feed.ID, commits, err)
	}
}

// dequeue empties a queue, or removes it if it is empty.
func (p *publisher) dequeue(feed partition) []deferredRow {
	p.mu.Lock()
	defer p.mu.Unlock()
	rows := p.queues[feed].rows
	p.queues[feed] = new(feedQueue)
	if len(rows) == 0 {
		delete(p.queues, feed)
	}
	return rows
}

func (p *publisher) release(rows []deferredRow) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range rows {
		p.held[r.from] = slices.DeleteFunc(p.held[r.from], func(number int64) bool { return number == r.number })
		if len(p.held[r.from]) == 0 {
			delete(p.held, r.from)
		}
	}
}

// attempt reads the feed's header first, because other nodes have probably appended since it was cached.
func (p *publisher) attempt(feed partition, rows []deferredRow) error {
	ctx, cancel := context.WithTimeout(p.ctx, publishTimeout)
	defer cancel()
	if _, err := p.feeds.current(ctx, feed); err != nil {
		return err
	}
	return p.publish(ctx, rows)
}

// publish keeps each entity's rows in order, even if the publisher has given up on earlier ones.
func (p *publisher) publish(ctx context.Context, rows []deferredRow) error {
	var outboxes []outboxRow
	var hints []hint.Key
	last := map[partition]int64{}
	for _, r := range rows {
		if last[r.from] != r.earlier.Last {
			if err := p.relay.finishRows(ctx, r.from, r.earlier, r.from.db.Serial); err != nil {
				return err
			}
		}
		last[r.from] = r.number
		outboxes, hints = append(outboxes, r.outboxRow), append(hints, r.hints...)
	}
	if err := p.relay.relayRows(ctx, outboxes); err != nil {
		return err
	}
	p.entities.hints.Remove(ctx, hints...)
	return nil
}

// eachHint visits the hints of a type's outboxes, some perhaps twice. The collector never moves such a hint: it relays
// the outbox instead.
func (p *publisher) eachHint(ctx context.Context, r driver.TypeID, visit func(hint.Hint)) error {
	return retry(ctx, func() error {
		return p.entities.hints.Scan(ctx, r.Cluster, []string{hint.ReadyClass}, hint.Where(`due = ?`, hint.OutboxDue), driver.MaxPage, func(page []hint.Hint) (bool, error) {
			for _, h := range page {
				if h.Type == r.Type {
					visit(h)
				}
			}
			return true, nil
		})
	})
}

// close gives the queued rows a short time to be published.
func (p *publisher) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	timeout := time.AfterFunc(publishOnClose, p.cancel)
	p.running.Wait()
	timeout.Stop()
	p.cancel()
}
