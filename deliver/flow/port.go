package flow

import (
	"cmp"
	"context"
	"crypto/rand"
	"hash/crc32"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/cluster/node/callonly"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/wire"
)

const (
	portName      = "troupe.flow"
	frameOverhead = 1 << 10
	inboxFrames   = 2 * maxWindow
)

type kind uint8

// The kinds of frame. Any frame may be lost. The values are protocol.
const (
	kindAnnounce kind = iota + 1 // a producer has started
	kindData
	kindQuery  // which messages of Ranges are handled, and which are missing?
	kindDemand // a consumer's heartbeat; this and the following kinds go to producers
	kindAck
	kindBye
)

type frame struct {
	Kind     kind
	Stream   string
	From, To string         // an empty To means all ends of the stream
	Session  uint64         `cbor:",omitempty"`
	N, After uint64         `cbor:",omitempty"` // see window.In.Arrive
	Seq      uint64         `cbor:",omitempty"`
	Data     []byte         `cbor:",omitempty"`
	Window   int            `cbor:",omitempty"`
	Ranges   []window.Range `cbor:",omitempty"`
	Again    uint64         `cbor:",omitempty"` // resend from this number
}

// A peer is a producer or consumer.
type peer struct {
	node troupe.ID
	id   string
}

// A packet is a frame with its sender or recipient.
type packet struct {
	peer peer
	frame
}

// A port routes the frames of all streams on a node.
type port struct {
	node     *troupe.Node
	link     *mux.Port
	codec    *wire.Value[frame]
	err      error // of opening it
	warnings *drops.Log
	reported sync.Once // registers waits, which cannot be done while the component is created

	mu   sync.RWMutex
	ends map[string][]*endpoint
}

type portKey struct{}

func portOf(n *troupe.Node) *port {
	return n.Component(portKey{}, func() any {
		p := &port{node: n, warnings: drops.NewLog(n.Log()), ends: map[string][]*endpoint{}}
		if callonly.Is(n) {
			p.err = callonly.ErrNeedsMember
			return p
		}
		if p.codec, p.err = wire.NewValue[frame]("frame", nil); p.err == nil {
			p.link, p.err = extension.Open(n).OpenPort(n, portName, p)
		}
		return p
	}).(*port)
}

// Receive implements [mux.Handler].
func (p *port) Receive(from troupe.ID, _ peerlink.Lane, payload []byte) {
	f, _, err := p.codec.Decode(payload)
	if err != nil {
		p.warnings.Warn("flow frame dropped", "undecodable", slog.Any("error", err))
		return
	}
	p.mu.RLock()
	defer p.mu.RUnlock()
	for _, e := range p.ends[f.Stream] {
		if e.producer != (f.Kind >= kindDemand) || cmp.Or(f.To, e.id) != e.id {
			continue
		}
		select {
		case e.inbox <- packet{peer{from, f.From}, f}:
		default:
			p.warnings.Warn("flow frame dropped", "inbox full", slog.String("stream", e.stream))
		}
	}
}

// An endpoint is the connection of one producer or consumer.
type endpoint struct {
	port       *port
	stream, id string
	producer   bool
	inbox      chan packet
	stop       context.CancelFunc
	done       chan struct{}
	oldest     atomic.Pointer[unacknowledged] // for /why; nil if there is none
}

func newEndpoint(n *troupe.Node, stream string, producer bool) (*endpoint, error) {
	p := portOf(n)
	p.reported.Do(func() { observe.Of(n).Reporters.Add(p.waits) })
	return &endpoint{
		port: p, stream: stream, id: rand.Text(), producer: producer,
		inbox: make(chan packet, inboxFrames), done: make(chan struct{}),
	}, p.err
}

// start receives frames while run runs. Its context also ends with close or the node.
func (e *endpoint) start(ctx context.Context, run func(context.Context)) {
	p := e.port
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ends[e.stream] = append(p.ends[e.stream], e)
	ctx, e.stop = context.WithCancel(ctx)
	go func() {
		defer close(e.done)
		run(ctx)
	}()
	go func() {
		select {
		case <-p.node.Done():
		case <-e.done:
		}
		e.stop()
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.ends[e.stream] = slices.DeleteFunc(p.ends[e.stream], func(o *endpoint) bool { return o == e }); len(p.ends[e.stream]) == 0 {
			delete(p.ends, e.stream)
		}
	}()
}

func (e *endpoint) close() {
	e.stop()
	<-e.done
}

func (e *endpoint) send(packets ...packet) {
	p := e.port
	for _, out := range packets {
		out.Stream, out.From, out.To = e.stream, e.id, out.peer.id
		data, err := p.codec.Append(nil, &out.frame)
		if err == nil {
			err = p.link.Send(out.peer.node, p.link.Lane(crc32.ChecksumIEEE([]byte(e.stream))), data)
		}
		if err != nil && out.Kind == kindData {
			p.warnings.Warn("flow message not sent; it will be retried", "link", slog.String("stream", e.stream), slog.Any("error", err))
		}
	}
}

func (e *endpoint) broadcast(f frame) {
	n := e.port.node
	e.send(packet{peer{node: n.ID()}, f})
	for _, m := range n.View().Members {
		if m.ID != n.ID() {
			e.send(packet{peer{node: m.ID}, f})
		}
	}
}
