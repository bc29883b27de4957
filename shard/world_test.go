package shard

import (
	"cmp"
	"context"
	"flag"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/channel"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/transport"
)

var fullSize = flag.Bool("full", false, "run the cases from the field at the sizes that they had there")

// fieldSize is how large a case from the field is in this run.
func fieldSize(usual, full int) int {
	if *fullSize {
		return full
	}
	return usual
}

// A world is a cluster without membership protocol and links: the test says who
// is a member, all nodes see it at once, and frames of one lane arrive in order
// after a delay.
type world struct {
	t     testing.TB
	log   *slog.Logger
	delay time.Duration // of each frame
	queue int           // how many frames a lane holds, 0 for 100,000
	store store.Store   // of all nodes; nil for none
	ring  *Ring         // of the type, unless a coordinator has it

	// loses, if set, gets each frame that a node sends to another. It delays the lane by sleeping.
	loses func(from, to member.ID, lane peerlink.Lane, frame []byte) bool

	slowLeaves   bool // a handoff may run out of time
	channelBytes int  // what a channel may have unacknowledged; 0 for the default

	mu      sync.Mutex
	nodes   map[member.ID]*fakeNode
	members []member.Member
	gone    []member.Departure
	age     int
}

func newWorld(t *testing.T) *world {
	return &world{t: t, log: newInvariantLog(t), delay: time.Millisecond, nodes: map[member.ID]*fakeNode{}}
}

// start adds a node that is Up.
func (w *world) start(roles ...string) *fakeNode {
	w.mu.Lock()
	w.age++
	id := member.ID{Address: member.Address{Host: "node", Port: w.age}, UID: int64(w.age)}
	n := &fakeNode{
		w: w, id: id, system: actor.NewSystem(actor.Config{Name: id.String(), Log: w.log}),
		done: make(chan struct{}), links: map[laneKey]*fakeLane{}, ports: map[string]mux.Handler{},
		components: map[any]any{},
	}
	w.nodes[id] = n
	w.members = append(w.members, member.Member{ID: id, Status: member.Up, UpNumber: w.age, Roles: roles, DataCenter: "default"})
	w.mu.Unlock()
	w.publish()
	return n
}

// set gives a member another status; Removed takes it out.
func (w *world) set(n *fakeNode, s member.Status) {
	w.mu.Lock()
	members := slices.Clone(w.members)
	i := slices.IndexFunc(members, func(m member.Member) bool { return m.ID == n.id })
	was := members[i].Status
	members[i].Status = s
	if s == member.Removed {
		d := member.Departure{ID: n.id}
		if was == member.Exiting {
			d.End = member.Exited
		}
		if was == member.Down {
			d.End = member.Downed
		}
		w.gone = append(w.gone, d)
		slices.SortFunc(w.gone, func(a, b member.Departure) int { return a.Compare(b.ID) })
		members = slices.Delete(members, i, i+1)
	}
	w.members = members
	w.mu.Unlock()
	w.publish()
}

func (w *world) view(self member.ID) *troupe.View {
	members := slices.Clone(w.members)
	slices.SortFunc(members, func(a, b member.Member) int { return a.ID.Compare(b.ID) })
	return &member.View{Self: self, DataCenter: "default", Members: members, Departed: slices.Clone(w.gone), Converged: true}
}

func (w *world) publish() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, n := range w.nodes {
		for _, f := range n.watchers {
			f(w.view(id))
		}
	}
}

// end closes all nodes that are left.
func (w *world) end() {
	w.mu.Lock()
	nodes := w.nodes
	w.nodes = nil
	w.mu.Unlock()
	for _, n := range nodes {
		n.end()
	}
}

func (w *world) node(id member.ID) *fakeNode {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.nodes[id]
}

// fakeNode is what package shard needs of a node.
type fakeNode struct {
	w      *world
	id     member.ID
	system *actor.System
	done   chan struct{}
	wg     sync.WaitGroup

	mu           sync.Mutex
	ended        bool
	deaf         func(peerlink.Lane) bool // frames that get lost on their way here
	lanesFull    bool
	refuses      error // what links to others answer; nil: they take all
	once         sync.Once
	way          *storetest.Faulty // to the store
	watchers     []func(*troupe.View)
	links        map[laneKey]*fakeLane
	ports        map[string]mux.Handler
	components   map[any]any
	afterHandoff []func(context.Context) error
	onLeave      []func(context.Context) error
	onEnd        []func()
	roundtrip    bool
	frames       atomic.Int64
}

type laneKey struct {
	to   member.ID
	port string
	lane peerlink.Lane
}

func (n *fakeNode) ID() troupe.ID { return n.id }
func (n *fakeNode) admin() *admin { return nil }
func (n *fakeNode) Name() string  { return "world" }

// Store is the node's own way to the store of all.
func (n *fakeNode) Store() store.Store {
	if n.w.store == nil {
		return nil
	}
	n.once.Do(func() { n.way = storetest.NewFaulty(n.w.store) })
	return n.way
}
func (n *fakeNode) Log() *slog.Logger               { return n.w.log }
func (n *fakeNode) Roundtrip() bool                 { return n.roundtrip }
func (n *fakeNode) DowningMargin(int) time.Duration { return time.Second }
func (n *fakeNode) Home() actor.Home                { return n.system.Home() }
func (n *fakeNode) Done() <-chan struct{}           { return n.done }

func (n *fakeNode) Subscribe(f func(*troupe.View)) func() {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.watchers = append(n.watchers, f)
	f(n.w.view(n.id))
	return func() {}
}

func (n *fakeNode) Component(key any, create func() any) any {
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, ok := n.components[key]; !ok {
		setIn(&n.components, key, create())
	}
	return n.components[key]
}

func (n *fakeNode) OnLeave(_ string, f func(context.Context) error) error {
	n.onLeave = append(n.onLeave, f)
	return nil
}

func (n *fakeNode) OnEnd(_ string, f func()) error {
	n.onEnd = append(n.onEnd, f)
	return nil
}

func (n *fakeNode) Open(name string, h mux.Handler) (port, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ports[name] = h
	return &fakePort{n, name}, nil
}

func (n *fakeNode) OpenChannels(name string, h channel.Handler) (*channel.Set, channelPort, error) {
	set := channel.NewSet(channel.Config{
		Self: n.id, Lanes: 2, Queue: cmp.Or(n.w.channelBytes, 32<<20), Done: n.done,
		Discard: func(from member.ID, err error) { n.w.t.Errorf("%v got from %v: %v", n.id, from, err) },
	}, h)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ports[name] = set
	return set, &fakePort{n, name}, nil
}

type sent struct {
	at    time.Time
	frame []byte
}

type fakePort struct {
	n    *fakeNode
	name string
}

func (p *fakePort) Lane(hash uint32) peerlink.Lane { return peerlink.User + peerlink.Lane(hash%2) }

func (*fakePort) Header(dst []byte) []byte                          { return dst }
func (*fakePort) AwaitResume() bool                                 { return true }
func (*fakePort) BeforeWrite(troupe.ID, peerlink.Lane, func()) bool { return false }

func (p *fakePort) SendFrame(to troupe.ID, lane peerlink.Lane, frame []byte) error {
	return p.Send(to, lane, frame)
}

// Retire tells nobody: nobody on these worlds waits for who has ended.
func (p *fakePort) Retire() {}

func (p *fakePort) Close() {
	p.n.mu.Lock()
	defer p.n.mu.Unlock()
	delete(p.n.ports, p.name)
}

func (p *fakePort) Send(to troupe.ID, lane peerlink.Lane, frame []byte) error {
	n := p.n
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ended {
		return peerlink.ErrClosed
	}
	if n.refuses != nil {
		return n.refuses
	}
	if n.lanesFull && lane != peerlink.Control {
		return transport.ErrFull
	}
	n.frames.Add(1)
	l := laneKey{to, p.name, lane}
	link, ok := n.links[l]
	if !ok {
		link = &fakeLane{ready: make(chan struct{}, 1)}
		n.links[l] = link
		n.wg.Go(func() { n.carry(l, link) })
	}
	if !link.put(sent{time.Now(), slices.Clone(frame)}, cmp.Or(n.w.queue, 100_000)) {
		return transport.ErrFull
	}
	return nil
}

// A fakeLane is a queue that grows on demand. A channel would allocate its whole capacity at once,
// which is slow under the race detector.
type fakeLane struct {
	ready chan struct{} // closed when the sender ends

	mu     sync.Mutex
	frames []sent
}

func (l *fakeLane) put(f sent, limit int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.frames) >= limit {
		return false
	}
	l.frames = append(l.frames, f)
	if len(l.frames) == 1 && len(l.ready) == 0 {
		l.ready <- struct{}{}
	}
	return true
}

func (l *fakeLane) take() (f sent, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.frames) == 0 {
		return f, false
	}
	f, l.frames = l.frames[0], l.frames[1:]
	return f, true
}

// all yields the frames in order, until the sender has ended and none is left.
func (l *fakeLane) all(yield func(sent) bool) {
	for range l.ready {
		for f, ok := l.take(); ok; f, ok = l.take() {
			if !yield(f) {
				return
			}
		}
	}
}

// carry is one lane of one link.
func (n *fakeNode) carry(l laneKey, link *fakeLane) {
	for f := range link.all {
		if l.to != n.id {
			time.Sleep(time.Until(f.at.Add(n.w.delay)))
		}
		frame := f.frame
		if n.w.loses != nil && l.to != n.id && n.w.loses(n.id, l.to, l.lane, frame) {
			continue
		}
		to := n.w.node(l.to)
		if to == nil {
			continue
		}
		to.mu.Lock()
		h, open := to.ports[l.port]
		lost := to.ended || to.deaf != nil && l.to != n.id && to.deaf(l.lane)
		to.mu.Unlock()
		switch {
		case lost:
		case open:
			h.Receive(n.id, l.lane, frame)
		default:
			n.mu.Lock()
			mine := n.ports[l.port]
			n.mu.Unlock()
			if h, ok := mine.(interface{ NoPort(troupe.ID) }); ok {
				h.NoPort(l.to)
			}
		}
	}
}

// leave is what a node does when it leaves gracefully.
func (n *fakeNode) leave() { n.leaveWithin(time.Minute) }

// leaveWithin is leave with a time for the handoff.
func (n *fakeNode) leaveWithin(handoff time.Duration) {
	n.w.set(n, member.Leaving)
	ctx, cancel := context.WithTimeout(context.Background(), handoff)
	defer cancel()
	for _, f := range n.onLeave {
		if err := f(ctx); err != nil && !n.w.slowLeaves {
			n.w.t.Errorf("leave of %v: %v", n.id, err)
		}
	}
	n.w.set(n, member.Exiting)
	time.Sleep(time.Second)
	ctx, cancel = context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	for _, f := range n.afterHandoff {
		if err := f(ctx); err != nil {
			n.w.t.Errorf("leave of %v: %v", n.id, err)
		}
	}
	n.w.set(n, member.Removed)
	n.gone()
}

// crash ends the node without a word; the others remove it after a while.
func (n *fakeNode) crash(after time.Duration) {
	n.gone()
	time.Sleep(after)
	n.w.set(n, member.Down)
	time.Sleep(time.Second)
	n.w.set(n, member.Removed)
}

func (n *fakeNode) gone() {
	n.w.mu.Lock()
	delete(n.w.nodes, n.id)
	n.w.mu.Unlock()
	n.end()
}

func (n *fakeNode) end() {
	n.mu.Lock()
	n.ended = true
	for _, link := range n.links {
		close(link.ready)
	}
	n.links = map[laneKey]*fakeLane{}
	n.mu.Unlock()
	for _, f := range n.onEnd {
		f()
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := n.system.Stop(ctx); err != nil {
		n.w.t.Errorf("stop of %v: %v", n.id, err)
	}
	close(n.done)
	n.wg.Wait()
}

// in runs a test in a bubble with a world, where a coordinator decides.
func in(t *testing.T, f func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.end()
		f(w)
	})
}

// inRing runs it where a ring decides.
func inRing(t *testing.T, f func(w *world)) {
	t.Helper()
	in(t, func(w *world) {
		w.store, w.ring = store.NewMemory(), &Ring{}
		f(w)
	})
}

// both runs a test under either authority.
func both(t *testing.T, f func(t *testing.T, w *world)) {
	t.Helper()
	t.Run("coordinator", func(t *testing.T) { in(t, func(w *world) { f(t, w) }) })
	t.Run("ring", func(t *testing.T) { inRing(t, func(w *world) { f(t, w) }) })
}

func (n *fakeNode) AfterHandoff(_ string, f func(context.Context) error) error {
	n.afterHandoff = append(n.afterHandoff, f)
	return nil
}

func (n *fakeNode) MaxPayload() int     { return 16 << 20 }
func (n *fakeNode) CheckSize(int) error { return nil }

// setIn sets a key of a map that is made on first use.
func setIn[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[key] = value
}
