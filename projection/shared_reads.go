package projection

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/store/driver"
)

// maxSharedShards is the size of a read beside which the fixed cost of a request no longer matters.
const maxSharedShards = 32

// sharedReads combines the reads that a node's busy workers make of one source at the start of a period; see [pace].
// Each worker has one read at a time, which bounds the queue.
type sharedReads struct {
	db     driver.Projections
	source driver.TypeID
	queue  batch.Queue[*sharedRead]
}

type sharedRead struct {
	after []driver.Offset
	pages [][]driver.ShardEvent // nil unless the shared request has read all these shards to their ends
}

type sharedReadsKey driver.TypeID

func sharedReadsOf(p *Projection) *sharedReads {
	lifetime := monitorOf(p.node).context()
	return p.node.Component(sharedReadsKey(p.feed.Ring()), func() any {
		s := &sharedReads{db: p.db, source: p.feed.Ring()}
		s.queue.Run = func(all []*sharedRead) { s.readAll(lifetime, all) }
		s.queue.Gather, s.queue.Overlap = 200*time.Microsecond, batch.Slow
		return s
	}).(*sharedReads)
}

// read returns what ReadEvents would. A read that the shared request has not served makes its own, so neither the backlog
// nor the error of one worker affects another.
func (s *sharedReads) read(ctx context.Context, r read, isBusy bool) ([][]driver.ShardEvent, error) {
	if shares := isBusy && r.limit == driver.MaxPage && len(r.after) <= maxSharedShards && !batch.IsPerEntity(s.db); shares {
		one := &sharedRead{after: r.after}
		if err := s.queue.Do(ctx, one, 0); err != nil {
			return nil, err
		}
		if one.pages != nil {
			return one.pages, nil
		}
	}
	return s.db.ReadEvents(ctx, s.source, r.after, r.limit)
}

func (s *sharedReads) readAll(ctx context.Context, all []*sharedRead) {
	if len(all) == 1 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, pollEvery)
	defer cancel()
	joint := read{limit: driver.MaxPage}
	for _, one := range all {
		joint.after = append(joint.after, one.after...)
	}
	pages, err := s.db.ReadEvents(ctx, s.source, joint.after, joint.limit)
	if err != nil {
		return
	}
	pages = pages[:joint.complete(pages)]
	for _, one := range all {
		if len(pages) < len(one.after) {
			return
		}
		one.pages, pages = pages[:len(one.after)], pages[len(one.after):]
	}
}
