package topic

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/lattice"
	"github.com/troupe-go/troupe/internal/cluster/node/callonly"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/topic/internal/interest"
	"github.com/troupe-go/troupe/wire"
)

const (
	portName      = "troupe.topic"
	retryInterval = 500 * time.Millisecond
	maxBackoff    = 100 * time.Millisecond
	frameOverhead = 32 // of a published frame, beyond its topic and body

	dropNoSubscribers = "no_subscribers"
	dropSlow          = "slow_subscriber"
	dropNotSent       = "not_sent"
	dropInvalid       = "invalid"
)

// A frame is a message (Topic, Body, and ID if it is to be acknowledged), its acknowledgement (ID,
// and Accepted or Refused), an announcement, the acknowledgement of one (Version), or notice that a
// refused message will not be sent again (Abandoned). Refused and Abandoned name the topic.
type frame struct {
	Topic        string                 `cbor:"1,keyasint,omitempty"`
	Body         []byte                 `cbor:"2,keyasint,omitempty"`
	ID           uint64                 `cbor:"3,keyasint,omitempty"`
	Accepted     uint32                 `cbor:"4,keyasint,omitempty"`
	Announcement *interest.Announcement `cbor:"5,keyasint,omitempty"`
	Version      uint64                 `cbor:"6,keyasint,omitempty"`
	Refused      string                 `cbor:"7,keyasint,omitempty"`
	Abandoned    string                 `cbor:"8,keyasint,omitempty"`
}

// A receipt collects the acknowledgements of one message.
type receipt struct {
	Result
	id      uint64
	missing map[troupe.ID]bool
	refused []troupe.ID // nodes on which no subscriber accepted it
	done    chan struct{}
}

func (r *receipt) add(from troupe.ID, subscribers int) {
	if delete(r.missing, from); subscribers == 0 {
		r.refused = append(r.refused, from)
	}
	r.Nodes, r.Subscribers = r.Nodes+min(subscribers, 1), r.Subscribers+subscribers
}

// check signals done when no further acknowledgement can be expected.
func (r *receipt) check(t *interest.Table) {
	for id := range r.missing {
		if t.Reachable(id) {
			return
		}
	}
	wake.Signal(r.done)
}

// A hub serves all topics of a node.
type hub struct {
	node   *troupe.Node
	once   sync.Once
	err    error           // of start
	ctx    context.Context // ends with the node
	codec  *wire.Value[frame]
	lastID atomic.Uint64
	drops  drops.Counter[string]

	mu       sync.Mutex // nothing blocks under it
	port     *mux.Port
	table    *interest.Table
	queues   map[string]map[*queue]struct{}
	joining  map[uint64]chan struct{} // by version; closed once all members have it
	receipts map[uint64]*receipt
}

func component(n *troupe.Node) *hub {
	return n.Component((*hub)(nil), func() any {
		return &hub{
			node: n, table: interest.New(), queues: map[string]map[*queue]struct{}{},
			joining: map[uint64]chan struct{}{}, receipts: map[uint64]*receipt{},
		}
	}).(*hub)
}

func hubOf(n *troupe.Node) (*hub, error) {
	h := component(n)
	h.once.Do(func() {
		observe.Of(n).Components.Topics.Add(h.drops.Read)
		h.err = h.start()
	})
	return h, h.err
}

func (h *hub) start() (err error) {
	if callonly.Is(h.node) {
		return callonly.ErrNeedsMember
	}
	if h.codec, err = wire.NewValue[frame](portName, nil); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	stop := func() { cancel(); work.Wait() }
	h.mu.Lock()
	h.ctx = ctx
	h.port, err = extension.Open(h.node).OpenPort(h.node, portName, h)
	h.mu.Unlock()
	changed := make(chan struct{}, 1)
	if err == nil {
		work.Go(func() { h.run(changed) })
		err = h.node.OnEnd("topics", stop)
	}
	if err != nil {
		stop()
		return err
	}
	h.node.Subscribe(func(*troupe.View) { wake.Signal(changed) })
	return nil
}

func (h *hub) run(changed <-chan struct{}) {
	for h.ctx.Err() == nil {
		h.lock()
		h.announce(true)
		h.mu.Unlock()
		wake.SleepUnless(h.ctx, changed, retryInterval)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, queues := range h.queues {
		for q := range queues {
			q.close(troupe.ErrEnding)
		}
	}
	clear(h.queues)
}

// lock acquires mu and brings the membership up to date.
func (h *hub) lock() {
	h.mu.Lock()
	if h.table.SetView(h.node.View()) {
		for _, r := range h.receipts {
			r.check(h.table)
		}
	}
}

func (h *hub) announce(retry bool) {
	h.table.Announce(retry, func(to troupe.ID, a interest.Announcement) { h.send(to, frame{Announcement: &a}) })
	for version, known := range h.joining {
		if len(h.table.Unaware(version)) == 0 {
			close(known)
			delete(h.joining, version)
		}
	}
}

// send sends a frame other than a message.
func (h *hub) send(to troupe.ID, f frame) {
	if data, err := h.codec.Append(nil, &f); err != nil || h.port.Send(to, h.port.Lane(0), data) != nil {
		h.drops.Add(dropNotSent)
	}
}

func hash(name string) uint64 { return lattice.Hash([]byte(name)) }

func (h *hub) subscribe(ctx context.Context, name string, q *queue) error {
	version, known, err := h.add(name, q)
	if err != nil {
		return err
	}
	select {
	case <-known:
		return nil
	case <-h.ctx.Done():
		return troupe.ErrEnding
	case <-ctx.Done():
		h.lock()
		defer h.mu.Unlock()
		return fmt.Errorf("%w: not acknowledged by %v", ctx.Err(), h.table.Unaware(version))
	}
}

func (h *hub) add(name string, q *queue) (version uint64, known chan struct{}, err error) {
	h.lock()
	defer h.mu.Unlock()
	if h.ctx.Err() != nil {
		return 0, nil, troupe.ErrEnding
	}
	if h.queues[name] == nil {
		if limit := h.node.MaxPayload() / 16; len(h.queues) >= limit { // one announcement lists them all
			return 0, nil, fmt.Errorf("%w: this node subscribes to %d topics", actor.ErrFull, limit)
		}
		h.queues[name] = map[*queue]struct{}{}
	}
	h.queues[name][q] = struct{}{}
	version = h.table.Set(hash(name), true)
	if known = h.joining[version]; known == nil {
		known = make(chan struct{})
		h.joining[version] = known
	}
	h.announce(false)
	return version, known, nil
}

func (h *hub) unsubscribe(name string, q *queue) {
	h.lock()
	defer h.mu.Unlock()
	if delete(h.queues[name], q); len(h.queues[name]) == 0 && h.ctx.Err() == nil {
		delete(h.queues, name)
		h.table.Set(hash(name), false)
		h.announce(false)
	}
}

// deliver returns the number of local subscribers that accepted the message. If none did and the
// publisher may retry, nothing is dropped yet: see abandon.
func (h *hub) deliver(name string, body []byte, mayRetry bool) (accepted int) {
	var full []*queue
	for q := range h.queues[name] {
		if q.offer(body) {
			accepted++
		} else {
			full = append(full, q)
		}
	}
	if accepted > 0 || !mayRetry {
		for _, q := range full {
			h.drop(q)
		}
	}
	return accepted
}

func (h *hub) drop(q *queue) {
	q.dropped.Add(1)
	h.drops.Add(dropSlow)
}

// abandon makes the nodes that refused the last attempt at a message count it as dropped.
func (h *hub) abandon(name string, refused []troupe.ID) {
	h.lock()
	defer h.mu.Unlock()
	for _, id := range refused {
		if id == h.node.ID() {
			h.abandoned(name)
		} else {
			h.send(id, frame{Abandoned: name})
		}
	}
}

// abandoned counts a drop for each subscriber that has refused a message.
func (h *hub) abandoned(name string) {
	for q := range h.queues[name] {
		if q.hasRefused() {
			h.drop(q)
		}
	}
}

// publish sends a message. If r is not nil, it collects the acknowledgements.
func (h *hub) publish(name string, body []byte, r *receipt) error {
	if err := h.node.CheckSize(frameOverhead + len(name) + len(body)); err != nil {
		return err
	}
	f, topic := frame{Topic: name, Body: body}, hash(name)
	if r != nil {
		f.ID = r.id
	}
	data, err := h.codec.Append(nil, &f)
	if err != nil {
		return err
	}
	h.lock()
	defer h.mu.Unlock()
	if h.ctx.Err() != nil {
		return troupe.ErrEnding
	}
	targets := h.table.Targets(topic, r == nil)
	for _, to := range targets {
		if !h.table.Reachable(to) || h.port.Send(to, h.port.Lane(uint32(topic)), data) != nil {
			h.drops.Add(dropNotSent)
		} else if r != nil {
			r.missing[to] = true
		}
	}
	if accepted := h.deliver(name, body, r != nil); r != nil {
		h.receipts[r.id] = r
		r.add(h.node.ID(), accepted)
		r.check(h.table)
	} else if len(targets)+len(h.queues[name]) == 0 {
		h.drops.Add(dropNoSubscribers)
	}
	return nil
}

// publishAcknowledged makes one attempt. If it sends the message, it sets refused.
func (h *hub) publishAcknowledged(ctx context.Context, name string, body []byte, refused *[]troupe.ID) (Result, error) {
	r := &receipt{id: h.lastID.Add(1), missing: map[troupe.ID]bool{}, done: make(chan struct{}, 1)}
	// A member whose subscriptions are unknown may have opened no topic, and would not acknowledge.
	for backoff := time.Millisecond; !h.informed(); backoff = timing.Double(backoff, maxBackoff) {
		if !wake.Sleep(ctx, backoff) {
			return Result{}, fmt.Errorf("wait for the subscriptions of other members: %w", ctx.Err())
		}
	}
	if err := h.publish(name, body, r); err != nil {
		return Result{}, err
	}
	select {
	case <-r.done:
	case <-ctx.Done():
	case <-h.ctx.Done():
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.receipts, r.id)
	*refused = r.refused
	if len(r.missing) > 0 {
		return r.Result, fmt.Errorf("%w: no acknowledgement from %v", ErrUnconfirmed, sorting.Collect(maps.Keys(r.missing), troupe.ID.Compare))
	}
	return r.Result, nil
}

func (h *hub) informed() bool {
	h.lock()
	defer h.mu.Unlock()
	return h.table.Informed() || h.ctx.Err() != nil
}

// Receive implements mux.Handler.
func (h *hub) Receive(from troupe.ID, _ peerlink.Lane, payload []byte) {
	f, _, err := h.codec.Decode(payload)
	if err != nil {
		h.drops.Add(dropInvalid)
		return
	}
	h.lock()
	defer h.mu.Unlock()
	switch r := h.receipts[f.ID]; {
	case f.Topic != "":
		switch accepted := h.deliver(f.Topic, f.Body, f.ID != 0); {
		case f.ID != 0 && accepted == 0:
			h.send(from, frame{ID: f.ID, Refused: f.Topic})
		case f.ID != 0:
			h.send(from, frame{ID: f.ID, Accepted: uint32(accepted)})
		case len(h.queues[f.Topic]) == 0:
			h.drops.Add(dropNoSubscribers)
		}
	case f.Abandoned != "":
		h.abandoned(f.Abandoned)
	case f.Announcement != nil:
		if version := h.table.Apply(from, *f.Announcement); version > 0 {
			h.send(from, frame{Version: version})
		}
		h.announce(false)
	case f.Version != 0:
		h.table.Acknowledged(from, f.Version)
		h.announce(false)
	case r != nil && r.missing[from]:
		r.add(from, int(f.Accepted))
		r.check(h.table)
	case f.Refused != "": // the publisher has stopped waiting
		h.send(from, frame{Abandoned: f.Refused})
	}
}

// NoPort records that a member has opened no topic.
func (h *hub) NoPort(from troupe.ID) {
	h.lock()
	defer h.mu.Unlock()
	h.table.NoPort(from)
	h.announce(false)
}
