package channel

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

// A Port is where a set's frames leave. A *mux.Port is one.
type Port interface {
	// Lane returns the data lane for a hash.
	Lane(hash uint32) peerlink.Lane
	// Header appends the bytes with which each frame must start.
	Header(dst []byte) []byte
	// SendFrame queues a copy of a frame, without blocking.
	SendFrame(to member.ID, lane peerlink.Lane, frame []byte) error
	// BeforeWrite has the lane's writer call f before its next write, or reports false.
	BeforeWrite(to member.ID, lane peerlink.Lane, f func()) bool
}

// A Handler is the component that uses a set.
type Handler interface {
	// Receive must read all records of a batch. It runs on the lane's reader, one call at a time for
	// each channel, and a slow call delays that lane.
	Receive(from *Channel, b *Batch)
	// Closed reports the end of a link. Its unacknowledged records may or may not have arrived.
	Closed(l *Link)
	// Awaits reports whether the component expects a record from the link's peer.
	Awaits(l *Link) bool
}

// Config describes a set.
type Config struct {
	Self     member.ID
	CallOnly bool            // this node is no member, and never will be
	Lanes    int             // the number of data lanes to each peer
	Offset   uint32          // selects the lane of each link's first channel
	Queue    int             // the unacknowledged bytes in a channel at which [Stream.Offer] refuses
	Done     <-chan struct{} // is closed when the node has ended
	Discard  func(from member.ID, err error)
}

const (
	// ForgetAfter is the silence after which the link to a peer that is no member closes. It is
	// twice the time for which a sender keeps a message by default.
	ForgetAfter = 10 * time.Minute
	// sweepEvery is the interval at which such links are checked, and at which a call-only node pings
	// its quiet ones. Neither end closes a link to a live peer, because the other's next records would be lost.
	sweepEvery = time.Minute

	maxProbe = time.Second
	// maxIdleProbe applies to call-only peers, most of which are silent because they have exited, and
	// to a call-only node that has only a ping to send.
	maxIdleProbe = 30 * time.Second
)

// A Set has the links of one port. It is the handler of that port, and is safe for concurrent use.
type Set struct {
	cfg          Config
	lanes, queue int
	handler      Handler
	origin       time.Time
	view         atomic.Pointer[member.View]
	hold         atomic.Value // the latest *Hold, or nil once that is released

	port  Port
	ready chan struct{} // is closed once port is set, because frames can arrive before that

	mu       sync.RWMutex
	links    map[member.ID]*Link
	ends     uint32 // the highest Link.end so far
	sweeping bool   // a timer will call sweep
}

// NewSet returns a set that is ready for use after Start.
func NewSet(cfg Config, h Handler) *Set {
	return &Set{
		cfg: cfg, lanes: min(cfg.Lanes, maxLanes), queue: cfg.Queue, handler: h, origin: time.Now(),
		ready: make(chan struct{}), links: map[member.ID]*Link{},
	}
}

// Start gives the set the port that has been opened for it.
func (s *Set) Start(p Port) {
	s.port = p
	close(s.ready)
}

// Link returns the link to a peer, which may be this node. It is closed if the peer has been removed.
func (s *Set) Link(peer member.ID) *Link {
	s.mu.RLock()
	l := s.links[peer]
	s.mu.RUnlock()
	if l != nil {
		return l
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.links[peer]; l != nil {
		return l
	}
	s.ends++
	return s.addLocked(peer, s.ends)
}

func (s *Set) addLocked(peer member.ID, end uint32) *Link {
	l := &Link{set: s, peer: peer, end: end}
	l.width.Store(1)
	l.heard.Store(int64(time.Since(s.origin)))
	if s.isRemoved(peer) {
		l.closed.Store(true)
		return l
	}
	s.links[peer] = l
	if !s.isMember(peer) {
		s.sweepLaterLocked()
	}
	return l
}

// Links returns the open links, in the order of their peers.
func (s *Set) Links() []*Link {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.SortedFunc(maps.Values(s.links), func(a, b *Link) int { return a.peer.Compare(b.peer) })
}

func (s *Set) newChannel(l *Link, index uint8) *Channel {
	return newChannel(l, s.port, index, s.port.Lane(s.cfg.Offset+uint32(index)))
}

// Receive implements mux.Handler.
func (s *Set) Receive(from member.ID, _ peerlink.Lane, frame []byte) {
	<-s.ready
	h, entries, err := parseFrame(frame)
	if err != nil {
		s.cfg.Discard(from, err)
		return
	}
	l := s.linkFor(from, h)
	if l == nil {
		return
	}
	now := time.Now()
	l.heard.Store(int64(now.Sub(s.origin)))
	l.isAbsent.Store(false)
	if err := l.channel(h.lane).receive(h, entries, now, s.handler); err != nil {
		s.cfg.Discard(from, err)
	}
}

// NoPort hears that a peer has not opened the port. Its records are kept, because it may still do so.
func (s *Set) NoPort(from member.ID) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if l := s.links[from]; l != nil {
		l.isAbsent.Store(true)
	}
}

// linkFor returns the link to which a frame belongs, or nil if it belongs to one that has closed.
func (s *Set) linkFor(from member.ID, h header) *Link {
	l := s.Link(from)
	if isForFormerEnd := h.to != 0 && h.to != l.end; isForFormerEnd || l.IsClosed() {
		if l.peerEnd.Load() == 0 && !l.IsClosed() {
			l.First().answerStranger()
		}
		return nil
	}
	if l.peerEnd.Load() == 0 {
		l.peerEnd.CompareAndSwap(0, h.from)
	}
	switch known := l.peerEnd.Load(); {
	case h.from == known:
		return l
	case h.from > known:
		s.replace(l, h.from)
		return s.linkFor(from, h)
	}
	return nil
}

// replace follows a peer that has dropped its end of a link. The new link keeps the number of this
// end, because a higher one would make the peer replace its link in turn, without end.
func (s *Set) replace(old *Link, peerEnd uint32) {
	s.mu.Lock()
	isCurrent := s.links[old.peer] == old
	if isCurrent {
		delete(s.links, old.peer)
		old.closed.Store(true)
		s.addLocked(old.peer, old.end).peerEnd.Store(peerEnd)
	}
	s.mu.Unlock()
	if isCurrent {
		s.finish(old)
	}
}

func (s *Set) remove(l *Link) {
	s.mu.Lock()
	isCurrent := s.links[l.peer] == l
	if isCurrent {
		delete(s.links, l.peer)
		l.closed.Store(true)
	}
	s.mu.Unlock()
	if isCurrent {
		s.finish(l)
	}
}

func (s *Set) finish(l *Link) {
	for c := range l.inUse {
		c.discard()
	}
	s.handler.Closed(l)
}

// SetView closes the links to the members that have been removed.
func (s *Set) SetView(v *member.View) {
	old := s.view.Swap(v)
	for _, l := range s.Links() {
		wasMember := member.StatusIn(old, l.peer) != member.Removed
		if s.isRemoved(l.peer) || wasMember && !s.isMember(l.peer) {
			s.remove(l)
		}
	}
}

// isMember also holds for this node, whose link to itself never closes.
func (s *Set) isMember(peer member.ID) bool {
	return peer == s.cfg.Self || member.StatusIn(s.view.Load(), peer) != member.Removed
}

func (s *Set) isRemoved(peer member.ID) bool {
	v := s.view.Load()
	if v == nil || s.isMember(peer) {
		return false
	}
	_, hasDeparted := v.End(peer)
	return hasDeparted
}

func (s *Set) hasEnded() bool { return wake.IsClosed(s.cfg.Done) }

func (s *Set) sweepLaterLocked() {
	if !s.sweeping {
		s.sweeping = true
		time.AfterFunc(sweepEvery, s.sweep)
	}
}

// sweep closes the silent links to peers that are no members. It runs while there are such peers.
func (s *Set) sweep() {
	for _, l := range s.Links() {
		switch silence := time.Since(s.origin) - time.Duration(l.heard.Load()); {
		case s.isMember(l.peer):
		case silence >= ForgetAfter && !s.handler.Awaits(l):
			s.remove(l)
		case silence >= sweepEvery && s.cfg.CallOnly:
			l.First().ping()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sweeping = false
	for peer := range s.links { // in any order
		if !s.isMember(peer) && !s.hasEnded() {
			s.sweepLaterLocked()
		}
	}
}
