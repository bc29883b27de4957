package projection

import (
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/wire"
)

// A signal tells a worker about changes in the store. Polling makes up for a lost one.
type signal struct {
	Shards []string // have new events
	Reload bool     // the mode or generation has changed; answered once no batch is running
	Skip   *skip    `cbor:",omitempty"`
	Urgent bool     `cbor:",omitempty"` // CatchUp is waiting, so the worker stops gathering
	reply  actor.Reply[bool]
}

func (s signal) WithReply(r actor.Reply[bool]) signal {
	s.reply = r
	return s
}

var protocol = wire.MustProtocol[signal](wire.Request("signal", signal{}))

// workerOf assigns the source's shards to workers. Stored offsets depend on it.
func workerOf(shard string, workers int) int {
	if n, err := strconv.Atoi(shard); err == nil && n >= 0 {
		return n % workers
	}
	return int(crc32.ChecksumIEEE([]byte(shard)) % uint32(workers))
}

// A pool addresses a projection's workers. Each is an entity with a shard of its own, which gives
// it placement, failover and a fencing epoch.
type pool struct{ refs []actor.Ref[signal] }

func startPool(p *Projection) (*pool, error) {
	workers, ids, joined := new(pool), make([]string, p.config.Workers), make(chan struct{})
	for i := range ids {
		ids[i] = strconv.Itoa(i)
	}
	defer close(joined)
	name := "projection." + p.id.Name
	observe.Of(p.node).Hints.Declare(name, func(any) bool { return true }) // a worker that starts reads the store
	entities, err := shard.Join(p.node, shard.Type[signal]{
		Name: name, Protocol: protocol, Role: p.config.Role,
		Always: ids, Shards: len(ids), ShardOf: workerOf,
		Start: func(c *actor.Ctx[signal]) (actor.Behavior[signal], error) {
			<-joined
			return startWorker(c, p, workers)
		},
	})
	if err != nil {
		return nil, err
	}
	changed := make([]*shardSet, len(ids))
	for i, id := range ids {
		workers.refs, changed[i] = append(workers.refs, entities.Ref(id)), newShardSet()
		go forward(monitorOf(p.node).context(), changed[i], workers.refs[i])
	}
	status := monitorOf(p.node)
	p.feed.Watch(func(shards []string) {
		status.active.Store(true)
		for _, s := range shards {
			changed[workerOf(s, len(ids))].add(s)
		}
	})
	return workers, nil
}

// forward reports this node's commits to a worker, with one signal in flight.
func forward(ctx context.Context, changed *shardSet, to actor.Ref[signal]) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed.ready:
			ctx, cancel := context.WithTimeout(ctx, pollEvery)
			shards := changed.take()
			if _, err := actor.Ask(ctx, to, signal{Shards: shards}); err != nil { // an idle worker's next poll may be far off
				<-ctx.Done()
				changed.add(shards...)
			}
			cancel()
		}
	}
}

// reload waits until no worker from first on acts on an earlier mode or generation.
func (p *pool) reload(ctx context.Context, first int) error {
	for i := first; i < len(p.refs); i++ {
		if _, err := actor.Ask(ctx, p.refs[i], signal{Reload: true}); err != nil {
			return fmt.Errorf("wait for worker %d: %w", i, err)
		}
	}
	return nil
}

// notify is reload without waiting.
func (p *pool) notify() { p.tell(context.Background(), signal{Reload: true}) }

func (p *pool) tell(ctx context.Context, s signal) {
	for _, ref := range p.refs {
		_ = ref.Tell(ctx, s)
	}
}

// A shardSet coalesces notifications.
type shardSet struct {
	ready  chan struct{}
	mu     sync.Mutex
	shards map[string]bool
}

func newShardSet() *shardSet {
	return &shardSet{ready: make(chan struct{}, 1), shards: map[string]bool{}}
}

func (s *shardSet) add(shards ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, shard := range shards {
		s.shards[shard] = true
	}
	wake.Signal(s.ready)
}

func (s *shardSet) take() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer clear(s.shards)
	return slices.Collect(maps.Keys(s.shards))
}
