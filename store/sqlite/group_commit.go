package sqlite

import (
	"context"
	"slices"
	"sync"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/internal/batchsize"
)

// A groupCommit has the batches that wait for the connection. Whichever gets the file's write lock applies the others too, so
// all types share one sync of the disk. Each batch has a savepoint, and its failure undoes no other.
type groupCommit struct {
	mu      sync.Mutex
	waiting []*pendingBatch
}

type pendingBatch struct {
	driver.Batch
	stopWaiting context.CancelFunc // for the connection
	ended       chan struct{}
	applied     bool // in another batch's transaction, which has been committed
}

func (g *groupCommit) add(p *pendingBatch) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.waiting = append(g.waiting, p)
}

// withdraw reports false if another batch's transaction has taken p.
func (g *groupCommit) withdraw(p *pendingBatch) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	before := len(g.waiting)
	g.waiting = slices.DeleteFunc(g.waiting, func(other *pendingBatch) bool { return other == p })
	return len(g.waiting) < before
}

// take removes as many waiting batches as fit beside own.
func (g *groupCommit) take(own *pendingBatch) (taken []*pendingBatch) {
	g.mu.Lock()
	defer g.mu.Unlock()
	var rest []*pendingBatch
	writes, bytes := len(own.Writes), batchsize.Of(own.Writes)
	for _, p := range g.waiting {
		size := batchsize.Of(p.Writes)
		fits := writes+len(p.Writes) <= batch.MaxItems && bytes+size <= batch.MaxBytes
		if !fits || p.Timeout >= batch.IsolatedTimeout {
			rest = append(rest, p)
			continue
		}
		taken, writes, bytes = append(taken, p), writes+len(p.Writes), bytes+size
		p.stopWaiting()
	}
	g.waiting = rest
	return taken
}

// commit applies a batch. If a shared transaction does not, the batch gets one of its own, which finds its outcome.
func (g *groupCommit) commit(ctx context.Context, s *Store, b driver.Batch) error {
	waiting, stopWaiting := context.WithCancel(ctx)
	defer stopWaiting()
	own := &pendingBatch{Batch: b, stopWaiting: stopWaiting, ended: make(chan struct{})}
	g.add(own)
	var others []*pendingBatch
	withdraw := sync.OnceValue(func() bool { return g.withdraw(own) })
	err := s.session(waiting, "commit to", b.TypeID(), false, func(q *session) {
		if withdrawn := withdraw(); !withdrawn {
			return
		}
		applyBatch(q, b)
		if q.err == nil {
			others = g.take(own)
		}
		for _, p := range others {
			p.applied = q.try(func() { applyBatch(q, p.Batch) })
		}
	})
	for _, p := range others {
		p.applied = p.applied && err == nil
		close(p.ended)
	}
	if withdrawn := withdraw(); !withdrawn {
		<-own.ended // that transaction has the lock already, and reads the caller's data
	} else if err == nil || others == nil {
		return err
	}
	if own.applied {
		return nil
	}
	return s.session(ctx, "commit to", b.TypeID(), false, func(q *session) { applyBatch(q, b) })
}
