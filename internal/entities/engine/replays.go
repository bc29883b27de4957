package engine

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/minheap"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	// yieldPerEvent is how long a replay lets later, shorter ones go first, for each of its events. So none waits for ever.
	yieldPerEvent = time.Millisecond
	// eventWeight is the least that an event counts for in a request, so that a page has about the same weight whatever limits it.
	eventWeight = 1 << 10 // about driver.PageBytes / driver.MaxPage
	// replaysShownAfter is the age from which a waiting replay is in /why.
	replaysShownAfter = 5 * time.Second
)

// A replayQueue reads the pages that follow the first one of a type's loads. They have requests of their own, few at a time
// and of bounded size, so long histories keep no other entity from loading. An entity asks for one page at a time, which
// bounds the queue.
type replayQueue struct {
	journal *Journal

	mu      sync.Mutex
	waiting minheap.Heap[*pageRead]
	idle    int // the further requests that may be under way
}

type pageRead struct {
	minheap.Position
	read[driver.Query, driver.History]
	began  time.Time // when its load did
	turn   time.Time // the earliest goes first
	weight int
	done   chan struct{}
}

func (p *pageRead) Before(other *pageRead) bool { return p.turn.Before(other.turn) }

func newReplayQueue(j *Journal) *replayQueue {
	requests := max(3, min(runtime.GOMAXPROCS(0), maxWriters)/2) // fewer than PostgreSQL's default pool has connections
	if batch.IsPerEntity(j.db) {
		requests = maxWriters
	}
	return &replayQueue{journal: j, idle: requests}
}

// start queues a read and returns a function that waits for it.
func (q *replayQueue) start(p *pageRead) func(context.Context) (driver.History, error) {
	p.done = make(chan struct{})
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting.Put(p)
	if q.idle > 0 {
		q.idle--
		go q.work()
	}
	return func(ctx context.Context) (driver.History, error) {
		if err := await(ctx, p.done); err != nil {
			q.mu.Lock()
			defer q.mu.Unlock()
			q.waiting.Remove(p)
			return driver.History{}, err
		}
		return p.answer, p.err
	}
}

func (q *replayQueue) work() {
	for pages := q.take(); len(pages) > 0; pages = q.take() {
		reads := make([]*read[driver.Query, driver.History], len(pages))
		for i, p := range pages {
			reads[i] = &p.read
		}
		answer(q.journal, q.journal.db.Load, reads)
		for _, p := range pages {
			close(p.done)
		}
	}
}

// take returns the pages of the next request. If there are none, the caller must end.
func (q *replayQueue) take() (pages []*pageRead) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for room := batch.MaxBytes; len(q.waiting) > 0 && (len(pages) == 0 || q.waiting[0].weight <= room); {
		next := q.waiting[0]
		q.waiting.Remove(next)
		pages, room = append(pages, next), room-next.weight
	}
	if len(pages) == 0 {
		q.idle++
	}
	return pages
}

func (q *replayQueue) waits() []member.Wait {
	q.mu.Lock()
	defer q.mu.Unlock()
	typ := q.journal.ring.Type
	for _, p := range q.waiting {
		if time.Since(p.began) >= replaysShownAfter {
			return []member.Wait{{
				What: observe.WaitOverload, About: member.About{Type: typ, Group: "replays"}, Since: p.began,
				Why: fmt.Sprintf("%d entities of type %s, such as %s, wait to replay long histories", len(q.waiting), typ, printable.ID(p.query.Entity)),
				Act: "after a new StateName this passes; otherwise check SnapshotEvery",
			}}
		}
	}
	return nil
}

// loadFirstPages is driver.Journal.Load that divides a few pages among the loads of one request. The length of a history is
// unknown until then, and a long one must not delay the others.
func (j *Journal) loadFirstPages(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	const eventsPerRequest = 8 * driver.MaxPage
	for i := range queries {
		if q := &queries[i]; q.Snapshot && !batch.IsPerEntity(j.db) {
			q.Limit = min(q.Limit, eventsPerRequest/len(queries))
		}
	}
	return j.db.Load(ctx, r, queries)
}
