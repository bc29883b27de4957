package service

import (
	"context"
	"strings"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A model is the memory store with counters, and the delays of a server that is never busy. It counts calls of the
// store's interface. To count what reaches PostgreSQL, which may combine them, use a server.
type model struct {
	*store.Memory
	*meter
}

func newModel(m *meter) model { return model{store.NewMemory(), m} }

// A pool is one node's connections: four for data, and two for leases and membership.
type pool struct {
	model
	data, reserved chan struct{}
}

func (m model) connect() (store.Store, error) {
	return &pool{m, make(chan struct{}, 4), make(chan struct{}, 2)}, nil
}

const (
	perRequest = 1500 * time.Microsecond
	perKey     = 30 * time.Microsecond
	perScanned = 2 * time.Microsecond
)

func (p *pool) request(name string, conns chan struct{}, rows int, perRow time.Duration) {
	p.add("requests "+name, 1)
	p.add("rows "+name, rows)
	conns <- struct{}{}
	time.Sleep(perRequest + time.Duration(rows)*perRow)
	<-conns
}

// LastBatch counts no request, because a node's calls share one.
func (p *pool) LastBatch(ctx context.Context, writer string) (int64, error) {
	p.add("rows LastBatch", 1)
	return p.Memory.LastBatch(ctx, writer)
}

func (p *pool) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.LeaseState, error) {
	p.request("Acquire", p.reserved, 1, perKey)
	return p.Memory.Acquire(ctx, name, owner, ttl)
}

func (p *pool) Renew(ctx context.Context, name, owner string, token store.Token, ttl time.Duration) (store.LeaseState, error) {
	p.request("Renew", p.reserved, 1, perKey)
	return p.Memory.Renew(ctx, name, owner, token, ttl)
}

func (p *pool) Holder(ctx context.Context, name string) (store.LeaseState, error) {
	p.request("Holder", p.reserved, 1, perKey)
	return p.Memory.Holder(ctx, name)
}

func (p *pool) Bootstrap(ctx context.Context, cluster, proposal string, ttl time.Duration) (string, error) {
	p.request("Found", p.reserved, 1, perKey)
	return p.Memory.Bootstrap(ctx, cluster, proposal, ttl)
}

func (p *pool) Register(ctx context.Context, r driver.Runner, ttl time.Duration) (driver.Generation, error) {
	p.request("Register", p.reserved, 1, perKey)
	return p.Memory.Register(ctx, r, ttl)
}

func (p *pool) Refresh(ctx context.Context, r driver.Runner, g driver.Generation, ttl time.Duration) error {
	p.request("Refresh", p.reserved, 1, perKey)
	return p.Memory.Refresh(ctx, r, g, ttl)
}

func (p *pool) Live(ctx context.Context, cluster string) ([]driver.LiveRunner, error) {
	found, err := p.Memory.Live(ctx, cluster)
	p.request("Live", p.reserved, len(found), perScanned)
	return found, err
}

func (p *pool) Lapsed(ctx context.Context, cluster string) ([]driver.Runner, error) {
	p.request("Lapsed", p.reserved, 1, perKey)
	return p.Memory.Lapsed(ctx, cluster)
}

func (p *pool) Enqueue(ctx context.Context, b driver.MessageBatch) error {
	p.request("Enqueue", p.data, len(b.Messages), perKey)
	return p.Memory.Enqueue(ctx, b)
}

func (p *pool) Receive(ctx context.Context, r driver.TypeID, entities []string, now int64) ([]driver.MessagePage, error) {
	p.request("Receive", p.data, len(entities), perKey)
	return p.Memory.Receive(ctx, r, entities, now)
}

func (p *pool) Pending(ctx context.Context, cluster string, after driver.Position, until int64, limit int) ([]driver.Message, error) {
	found, err := p.Memory.Pending(ctx, cluster, after, until, limit)
	p.request("Pending", p.data, len(found), perScanned)
	return found, err
}

func (p *pool) CountDeadLetters(ctx context.Context, cluster string) (map[string]int, error) {
	p.request("CountDeadLetters", p.data, 1, perKey)
	return p.Memory.CountDeadLetters(ctx, cluster)
}

func (p *pool) DeadLetters(ctx context.Context, cluster string, after int64, limit int) ([]driver.Message, error) {
	found, err := p.Memory.DeadLetters(ctx, cluster, after, limit)
	p.request("DeadLetters", p.data, len(found), perScanned)
	return found, err
}

func (p *pool) EntriesOf(ctx context.Context, r driver.TypeID, entities []string) ([][]driver.IndexEntries, error) {
	p.request("EntriesOf", p.data, 1, perKey)
	return p.Memory.EntriesOf(ctx, r, entities)
}

func (p *pool) Commit(ctx context.Context, b driver.Batch) error {
	for _, w := range b.Writes {
		if strings.HasPrefix(w.Ownership.Shard.Type, "workflow.") {
			p.add("events of runs", len(w.Events))
		}
	}
	p.request("Commit", p.data, len(b.Writes), perKey)
	return p.Memory.Commit(ctx, b)
}

func (p *pool) CommitAll(ctx context.Context, b driver.Batch) error {
	p.request("CommitAll", p.data, len(b.Writes), perKey)
	return p.Memory.CommitAll(ctx, b)
}

func (p *pool) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	p.request("Load", p.data, len(queries), perKey)
	return p.Memory.Load(ctx, r, queries)
}

func (p *pool) Results(ctx context.Context, r driver.TypeID, commands []driver.ResultQuery) ([]driver.Result, error) {
	p.request("Results", p.data, len(commands), perKey)
	return p.Memory.Results(ctx, r, commands)
}

func (p *pool) ResultKeys(ctx context.Context, r driver.TypeID, entity, after string, limit int) ([]string, error) {
	p.request("ResultKeys", p.data, 1, perKey)
	return p.Memory.ResultKeys(ctx, r, entity, after, limit)
}

func (p *pool) ExpireResults(ctx context.Context, limit int) (int, error) {
	p.request("ExpireResults", p.data, 1, perKey)
	return p.Memory.ExpireResults(ctx, limit)
}

func (p *pool) RaiseTerm(ctx context.Context, r driver.TypeID, atLeast uint64) (uint64, error) {
	p.request("RaiseTerm", p.reserved, 1, perKey)
	return p.Memory.RaiseTerm(ctx, r, atLeast)
}

func (p *pool) SaveOffsets(ctx context.Context, c driver.Checkpoint) error {
	p.request("SaveOffsets", p.data, 1, perKey)
	return p.Memory.SaveOffsets(ctx, c)
}

func (p *pool) Offsets(ctx context.Context, id driver.ProjectionID) ([]driver.Offset, error) {
	found, err := p.Memory.Offsets(ctx, id)
	p.request("Offsets", p.data, len(found), perScanned)
	return found, err
}

func (p *pool) ListProjections(ctx context.Context, cluster string) ([]driver.ProjectionState, error) {
	p.request("ListProjections", p.data, 1, perKey)
	return p.Memory.ListProjections(ctx, cluster)
}

func (p *pool) ReadEvents(ctx context.Context, r driver.TypeID, after []driver.Offset, limit int) ([][]driver.ShardEvent, error) {
	p.request("ReadEvents", p.data, 1, perKey)
	return p.Memory.ReadEvents(ctx, r, after, limit)
}

func (p *pool) EventTimes(ctx context.Context, r driver.TypeID, at []driver.Offset) ([]driver.EventTime, error) {
	p.request("EventTimes", p.data, 1, perKey)
	return p.Memory.EventTimes(ctx, r, at)
}

func (p *pool) ReleaseEvents(ctx context.Context, r driver.TypeID, limit int) (int, error) {
	p.request("ReleaseEvents", p.data, 1, perKey)
	return p.Memory.ReleaseEvents(ctx, r, limit)
}

func (p *pool) Messages(ctx context.Context, cluster string, after driver.Position, limit int) ([]driver.Message, error) {
	found, err := p.Memory.Messages(ctx, cluster, after, limit)
	p.request("Messages", p.data, len(found), perScanned)
	return found, err
}

func (p *pool) Reminders(ctx context.Context, r driver.TypeID, entity, from string, limit int) ([]driver.Message, error) {
	p.request("Reminders", p.data, 1, perKey)
	return p.Memory.Reminders(ctx, r, entity, from, limit)
}

func (p *pool) Claim(ctx context.Context, t driver.Ownership) error {
	p.request("Claim", p.data, 1, perKey)
	return p.Memory.Claim(ctx, t)
}

func (p *pool) Get(ctx context.Context, s driver.Shard, key string) (driver.Entry, error) {
	p.request("Get", p.data, 1, perKey)
	return p.Memory.Get(ctx, s, key)
}

func (p *pool) Put(ctx context.Context, t driver.Ownership, key string, at store.Revision, value []byte) (store.Revision, error) {
	p.request("Put", p.data, 1, perKey)
	return p.Memory.Put(ctx, t, key, at, value)
}

func (p *pool) List(ctx context.Context, s driver.Shard, after string, limit int) ([]driver.Entry, error) {
	found, err := p.Memory.List(ctx, s, after, limit)
	p.request("List", p.data, len(found), perScanned)
	return found, err
}
