package live

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/shard"
)

// A Route is how a [Hub] reaches the entities of its type.
type Route struct {
	Type     string
	Node     member.ID
	Meter    *observe.Meter
	Budget   *Budget // of the node
	Done     <-chan struct{}
	MaxBatch int // bytes of changes in one request
	Ask      func(ctx context.Context, id string, r Request) (Answer, error)
	// Final reports whether an error of Ask would recur, whatever happens in the cluster.
	Final func(error) bool
	// DecodeReason returns the error with which an entity has refused or closed a connection.
	DecodeReason func([]byte) error
}

// A Hub has one node's connections to the entities of one type.
type Hub struct {
	route    Route
	requests atomic.Uint64

	mu     sync.Mutex // is locked before that of a poller
	polls  map[string]*poller
	lastID uint64 // of a connection
}

// A poller is a subscription with its lock and its goroutine.
type poller struct {
	id      string
	changed chan struct{} // of capacity 1

	mu sync.Mutex
	subscription
	failure failure
}

// NewHub returns a Hub without connections.
func NewHub(r Route) *Hub { return &Hub{route: r, polls: map[string]*poller{}} }

// Options describe a new connection.
type Options struct {
	Pushes        []string // the names of those that it gets
	MustExist     bool     // see [Connection]
	ClientSession string   // see [Connection]
	Resumed       bool     // see [Connection]
	// Ready is called when [Conn.Next] has something new after it has returned nothing, perhaps before Connect
	// returns. It must not block, or call a method of a Conn.
	Ready func()
}

// Connect returns a connection once the entity's presence function has had it. ctx bounds only that wait.
func (h *Hub) Connect(ctx context.Context, id string, caller []byte, o Options) (*Conn, error) {
	c := &Conn{pushes: o.Pushes, ready: o.Ready, decodeReason: h.route.DecodeReason, meter: h.route.Meter, budget: h.route.Budget}
	c.budget.add(c)
	c.meter.Connections.Add(1)
	p, m := h.subscribe(id, Connection{Caller: caller, MustExist: o.MustExist, ClientSession: o.ClientSession, Resumed: o.Resumed}, c)
	c.key = keyOf(prefixOf(h.route.Node), m.ID)
	c.leave = func() { p.change(func() { p.remove(m) }) }
	var err error
	select {
	case err = <-m.listed:
	case <-ctx.Done():
		err = p.explain(ctx.Err())
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (h *Hub) subscribe(id string, entry Connection, c *Conn) (p *poller, m *subscriber) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p = h.polls[id]
	if p == nil {
		p = &poller{id: id, changed: make(chan struct{}, 1), subscription: newSubscription()}
		h.polls[id] = p
		go h.run(p)
	}
	h.lastID++
	entry.ID = h.lastID
	p.change(func() { m = p.add(entry, c) })
	return p, m
}

// Sync waits until this node's connections to an entity have the pushes and closures of all methods that have
// been answered.
func (h *Hub) Sync(ctx context.Context, id string) error {
	var ended <-chan struct{}
	h.mu.Lock()
	if p := h.polls[id]; p != nil {
		p.change(func() { ended = p.barriers.join() })
	}
	h.mu.Unlock()
	if ended == nil {
		return nil
	}
	if woken := wake.Await(ctx, ended); woken {
		return nil
	}
	return ctx.Err()
}

// change calls f under the lock, and has a waiting request replaced.
func (p *poller) change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
	wake.Signal(p.changed)
}

func (p *poller) explain(err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failure.err == nil {
		return err
	}
	return fmt.Errorf("%w; the last request has failed: %s", err, p.failure.err.Error())
}

// next returns the next request, or false once it has removed a poller that has nothing left to do.
func (h *Hub) next(p *poller) (Request, bool) {
	for {
		p.mu.Lock()
		if !p.finished() {
			break
		}
		p.mu.Unlock()
		removed := h.removeIfFinished(p)
		if removed {
			return Request{}, false
		}
	}
	defer p.mu.Unlock()
	wake.Clear(p.changed)
	r := p.request(h.requests.Add(1), h.route.MaxBatch)
	r.Node = h.route.Node
	return r, true
}

func (h *Hub) removeIfFinished(p *poller) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.finished() {
		delete(h.polls, p.id)
		p.barriers.release()
	}
	return p.finished()
}

// run keeps a request open while there are connections. One that is replaced is not cancelled, because the
// table answers it when the next arrives.
func (h *Hub) run(p *poller) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for failures := 0; ; {
		r, more := h.next(p)
		if !more {
			return
		}
		a, err := h.ask(ctx, p, r)
		h.conclude(p, r, a, err)
		if err == nil {
			failures = 0
			continue
		}
		failures++
		backOff(h.route.Done, failures)
	}
}

// ask returns the zero Answer if the request only waits, and there is a change to report.
func (h *Hub) ask(ctx context.Context, p *poller, r Request) (Answer, error) {
	var a Answer
	done := make(chan error, 1)
	go func() {
		var err error
		a, err = h.route.Ask(ctx, p.id, r)
		done <- err
	}()
	for {
		select {
		case err := <-done:
			return a, err
		case <-h.route.Done:
			return Answer{}, shard.ErrEnded
		case <-p.changed:
			if !r.hasChanges() && p.hasChanges() {
				return Answer{}, nil
			}
		}
	}
}

func (p *poller) hasChanges() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.added)+len(p.removed) > 0 || p.barriers.due()
}

func (h *Hub) conclude(p *poller, r Request, a Answer, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failure.note(err)
	forgotten := len(p.members) == 0 && time.Since(p.failure.since) >= dropAfter
	switch {
	case err == nil:
		p.apply(r, a)
	case forgotten || h.route.Final(err):
		p.abandon(err)
	}
}

// Waits reports the entities whose requests keep failing.
func (h *Hub) Waits() []member.Wait {
	h.mu.Lock()
	polls := maps.Clone(h.polls)
	h.mu.Unlock()
	var failing failures
	for id, p := range polls {
		p.mu.Lock()
		failing.add(id, p.failure)
		p.mu.Unlock()
	}
	return failing.waits(h.route.Type, "do not serve their connections on this node")
}
