package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/lattice"
	"github.com/troupe-go/troupe/internal/cluster/node/callonly"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/replica/internal/replicator"
)

const (
	portName    = "troupe.replica"
	maxRequests = 1 << 14
	flushPoll   = 5 * time.Millisecond
)

// A service connects a node's replicator to the network, the clock and callers. They step it under
// a mutex, so a busy replicator slows its senders and needs no queue.
type service struct {
	node     *troupe.Node
	ctx      context.Context // ends with the node
	wake     chan struct{}
	absent   syncmap.Map // IDs that NoPort has reported since the last tick
	edits    keyLocks
	storage  *storage
	drops    drops.Counter[string]
	warnings *drops.Log

	mu       sync.Mutex
	port     *mux.Port
	core     *replicator.Core
	requests map[uint64]chan error
	watchers map[string]map[chan struct{}]struct{}
}

// A slot holds a node's service once it has started.
type slot struct {
	once    sync.Once
	service atomic.Pointer[service]
	err     error
}

func slotOf(n *troupe.Node) *slot {
	return n.Component((*slot)(nil), func() any { return new(slot) }).(*slot)
}

func serviceOf(n *troupe.Node) (*service, error) {
	sl := slotOf(n)
	sl.once.Do(func() {
		s := &service{
			node: n, wake: make(chan struct{}, 1), warnings: drops.NewLog(n.Log()), core: replicator.New(n.ID(), n.MaxPayload()),
			requests: map[uint64]chan error{}, watchers: map[string]map[chan struct{}]struct{}{},
		}
		s.storage = &storage{s: s, rescan: make(chan struct{}, 1)}
		if sl.err = s.start(); sl.err == nil {
			sl.service.Store(s)
			observe.Of(n).Components.Replicas.Add(s)
		}
	})
	return sl.service.Load(), sl.err
}

func (s *service) start() (err error) {
	if callonly.Is(s.node) {
		return callonly.ErrNeedsMember
	}
	const name = "replicated data"
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	stop := func() { cancel(); work.Wait(); s.warnings.Flush() }
	s.mu.Lock()
	s.ctx = ctx
	s.port, err = extension.Open(s.node).OpenPort(s.node, portName, s)
	s.mu.Unlock()
	if err != nil {
		stop()
		return err
	}
	work.Go(s.run)
	work.Go(s.storage.run)
	// The first flush has time for a large transfer. The second covers writes made during handoff.
	if err := errors.Join(s.node.OnLeave(name, s.flush), s.node.AfterHandoff(name, s.flush), s.node.OnEnd(name, stop)); err != nil {
		stop()
		s.port.Close()
		return troupe.ErrEnding
	}
	s.node.Events(func(e troupe.Event) {
		wake.Signal(s.wake)
		if _, ok := e.(troupe.MemberRemoved); ok && s.storage.active.Load() {
			wake.Signal(s.storage.rescan)
		}
	})
	return nil
}

func (s *service) run() {
	var next time.Time
	for s.step(func(c *replicator.Core) { s.tick(c); next = c.Wake() }) {
		wake.SleepUnless(s.ctx, s.wake, wake.Until(next))
	}
}

// do calls f with the replicator and carries out its output.
func (s *service) do(f func(*replicator.Core) error) error {
	var out replicator.Output
	defer func() { s.emit(out) }()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return troupe.ErrEnding
	}
	s.core.Advance(time.Now(), s.node.View())
	planned := s.core.Wake()
	err := f(s.core)
	if s.core.Wake().Before(planned) {
		wake.Signal(s.wake)
	}
	out = s.core.Take()
	for _, r := range out.Done {
		wake.Offer(s.requests[r.ID], r.Err)
		delete(s.requests, r.ID)
	}
	for _, key := range out.Changed {
		for w := range s.watchers[key] {
			wake.Signal(w)
		}
	}
	return err
}

// step is do for a function that cannot fail. It reports whether the service is running.
func (s *service) step(f func(*replicator.Core)) bool {
	return s.do(func(c *replicator.Core) error { f(c); return nil }) == nil
}

// emit uses only data lanes, so that replication cannot delay heartbeats.
func (s *service) emit(out replicator.Output) {
	for _, p := range out.Send {
		lane := s.port.Lane(2)
		if p.Bulk {
			lane = s.port.Lane(3)
		}
		if s.port.Send(p.To, lane, p.Data) != nil {
			s.drops.Add("not_sent")
		}
	}
	for _, d := range out.Drops {
		if s.drops.Add(d.Reason); d.Err != nil {
			s.warnings.Warn("cannot replicate a value", d.Reason, slog.String("key", d.Key), slog.Any("error", d.Err))
		}
	}
}

// Receive implements mux.Handler.
func (s *service) Receive(from troupe.ID, _ peerlink.Lane, payload []byte) {
	s.step(func(c *replicator.Core) { c.Receive(from, payload) })
}

// NoPort is called on the control lane, which must not wait for the mutex.
func (s *service) NoPort(from troupe.ID) {
	s.absent.Store(from, nil)
	wake.Signal(s.wake)
}

func (s *service) tick(c *replicator.Core) {
	for id := range s.absent.Range {
		s.absent.Delete(id)
		c.NoPort(id.(troupe.ID))
	}
	c.Tick()
}

func (s *service) get(key string, t *lattice.Type) (e *replicator.Entry, err error) {
	err = s.do(func(c *replicator.Core) error { e, err = c.Get(key, t); return err })
	return e, err
}

// edit runs change without the mutex, so that it may be slow and may use other keys.
func (s *service) edit(ctx context.Context, key string, t *lattice.Type, change func(*replicator.Edit) error) error {
	_, unlock, err := s.edits.lock(ctx, key)
	if err != nil {
		return err
	}
	defer unlock()
	var e *replicator.Edit
	if err := s.do(func(c *replicator.Core) error { e, err = c.Begin(key, t); return err }); err != nil {
		return err
	}
	defer s.step(func(c *replicator.Core) { c.End(key) })
	if err := change(e); err != nil {
		return err
	}
	return s.do(func(c *replicator.Core) error { return c.Commit(e) })
}

// request waits for the replicas that level requires. For a write, update is the committed edit whose
// delta may be sent in place of the value, or nil.
func (s *service) request(ctx context.Context, key string, t *lattice.Type, level Level, read bool, update *replicator.Edit) error {
	if level == Local {
		return nil
	}
	var id uint64
	done := make(chan error, 1)
	if err := s.do(func(c *replicator.Core) error {
		if len(s.requests) >= maxRequests {
			return fmt.Errorf("%w: %d calls are waiting for other nodes", actor.ErrFull, maxRequests)
		}
		if update != nil {
			id = c.RequestDelta(update, int(level))
		} else {
			id = c.Request(key, t, int(level), read)
		}
		s.requests[id] = done
		return nil
	}); err != nil {
		return err
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	case <-s.ctx.Done():
	}
	if err := s.do(func(c *replicator.Core) error {
		w, pending := c.Cancel(id)
		if !pending {
			return nil
		}
		delete(s.requests, id)
		for _, on := range w.On[:min(len(w.On), 5)] {
			w.Why += fmt.Sprintf("; %s %s", on.Node.Address, on.Why)
		}
		return fmt.Errorf("%w: %s", ctx.Err(), w.Why)
	}); err != nil {
		return err
	}
	return <-done
}

func (s *service) watch(key string) (changed chan struct{}, stop func()) {
	changed = make(chan struct{}, 1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.watchers[key] == nil {
		s.watchers[key] = map[chan struct{}]struct{}{}
	}
	s.watchers[key][changed] = struct{}{}
	return changed, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if delete(s.watchers[key], changed); len(s.watchers[key]) == 0 {
			delete(s.watchers, key)
		}
	}
}

// flush waits until the remaining nodes have this node's data. It gives up before the deadline,
// because a failed task would turn the leave into a downing.
func (s *service) flush(ctx context.Context) error {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)*3/4)
		defer cancel()
	}
	var epoch uint64
	var done bool
	s.step(func(c *replicator.Core) { epoch = c.Flush() })
	for s.step(func(c *replicator.Core) { done = c.Flushed(epoch) }) && !done {
		if !wake.Sleep(ctx, flushPoll) {
			s.node.Log().Warn("timed out waiting for other nodes to copy replicated data before leaving")
			break
		}
	}
	return nil
}
