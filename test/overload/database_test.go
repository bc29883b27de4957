package overload

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// The costs of the model. With them, it carries about capacity keyed calls a second to entities that must be loaded.
const (
	capacity   = 1000
	roundTrip  = ms
	perRequest = 300 * time.Microsecond
	perWrite   = 600 * time.Microsecond
	perRead    = 300 * time.Microsecond
	perScan    = 3 * time.Microsecond
	timeSlice  = 4 * ms
)

// A database is the memory store behind one processor, which its sessions share.
type database struct {
	*store.Memory
	processor chan struct{}
	slowdown  atomic.Int64 // multiplies each cost; 0 makes everything free, for a test's setup
	latency   atomic.Int64 // nanoseconds that each request takes besides, without the processor
	down      atomic.Bool
	loads     atomic.Int64
	events    atomic.Int64 // that were sent in commits
	timeouts  atomic.Int64 // of statements
}

// A pool is one node's four connections for data. Leases have their own, as on PostgreSQL.
type pool struct {
	*database
	connections chan struct{}
}

// spend takes a connection and processor time.
func (p *pool) spend(ctx context.Context, cost, timeout time.Duration) error {
	if p.down.Load() {
		time.Sleep(roundTrip)
		return fmt.Errorf("%w: connection refused", store.ErrUnknown)
	}
	cost = (perRequest + cost) * time.Duration(p.slowdown.Load())
	if cost == 0 {
		return nil
	}
	select {
	case p.connections <- struct{}{}:
		defer func() { <-p.connections }()
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", store.ErrUnknown, ctx.Err())
	}
	time.Sleep(roundTrip + time.Duration(p.latency.Load()))
	for began := time.Now(); cost > 0; cost -= timeSlice {
		if ctx.Err() != nil || timeout > 0 && time.Since(began) > timeout {
			p.timeouts.Add(1)
			return fmt.Errorf("%w: statement timeout", store.ErrUnknown)
		}
		p.processor <- struct{}{}
		time.Sleep(min(cost, timeSlice))
		<-p.processor
	}
	return nil
}

func (p *pool) write(ctx context.Context, b driver.Batch, commit func(context.Context, driver.Batch) error) error {
	if err := p.spend(ctx, time.Duration(len(b.Writes))*perWrite, b.Timeout); err != nil {
		return err
	}
	for _, w := range b.Writes {
		p.events.Add(int64(len(w.Events)))
	}
	return commit(ctx, b)
}

func read[R any](ctx context.Context, p *pool, rows int, f func() (R, error)) (r R, _ error) {
	if err := p.spend(ctx, time.Duration(rows)*perRead, 0); err != nil {
		return r, err
	}
	return f()
}

func (p *pool) Commit(ctx context.Context, b driver.Batch) error {
	return p.write(ctx, b, p.Memory.Commit)
}

func (p *pool) CommitAll(ctx context.Context, b driver.Batch) error {
	return p.write(ctx, b, p.Memory.CommitAll)
}

func (p *pool) Abandon(ctx context.Context, b driver.Batch) (bool, error) {
	return read(ctx, p, 1, func() (bool, error) { return p.Memory.Abandon(ctx, b) })
}

func (p *pool) Load(ctx context.Context, r driver.TypeID, q []driver.Query) ([]driver.History, error) {
	p.loads.Add(int64(len(q)))
	return read(ctx, p, len(q), func() ([]driver.History, error) { return p.Memory.Load(ctx, r, q) })
}

func (p *pool) Results(ctx context.Context, r driver.TypeID, ids []driver.ResultQuery) ([]driver.Result, error) {
	return read(ctx, p, len(ids)/2, func() ([]driver.Result, error) { return p.Memory.Results(ctx, r, ids) })
}

func (p *pool) ResultKeys(ctx context.Context, r driver.TypeID, id, after string, limit int) ([]string, error) {
	return read(ctx, p, 1, func() ([]string, error) { return p.Memory.ResultKeys(ctx, r, id, after, limit) })
}

func (p *pool) Receive(ctx context.Context, r driver.TypeID, ids []string, now int64) ([]driver.MessagePage, error) {
	return read(ctx, p, len(ids)/2, func() ([]driver.MessagePage, error) { return p.Memory.Receive(ctx, r, ids, now) })
}

func (p *pool) Enqueue(ctx context.Context, b driver.MessageBatch) error {
	_, err := read(ctx, p, len(b.Messages), func() (none, error) { return none{}, p.Memory.Enqueue(ctx, b) })
	return err
}

func (p *pool) RecordFailure(ctx context.Context, cluster string, m driver.Message, dead bool, next int64) error {
	_, err := read(ctx, p, 1, func() (none, error) { return none{}, p.Memory.RecordFailure(ctx, cluster, m, dead, next) })
	return err
}

func (p *pool) Claim(ctx context.Context, t driver.Ownership) error {
	_, err := read(ctx, p, 0, func() (none, error) { return none{}, p.Memory.Claim(ctx, t) })
	return err
}

func (p *pool) Pending(ctx context.Context, cluster string, after driver.Position, until int64, limit int) ([]driver.Message, error) {
	page, err := p.Memory.Pending(ctx, cluster, after, until, limit)
	if err != nil {
		return nil, err
	}
	return page, p.spend(ctx, time.Duration(len(page))*perScan, 0)
}
