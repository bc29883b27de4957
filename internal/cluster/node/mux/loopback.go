package mux

import (
	"slices"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/transport"
)

// Frames that a node may have queued to itself.
const loopbackQueue = 4096

// loopback carries what a node sends to itself, in order, on a goroutine of
// its own, as a link would.
type loopback struct {
	mux    *Mux
	queue  chan loopFrame
	bytes  atomic.Int64 // of the frames in queue
	closed chan struct{}
	done   chan struct{}
}

type loopFrame struct {
	lane  peerlink.Lane
	frame []byte
	call  func() // if set, it is called in place of a delivery
}

func newLoopback(n *Mux) *loopback {
	return &loopback{mux: n, queue: make(chan loopFrame, loopbackQueue), closed: make(chan struct{}), done: make(chan struct{})}
}

func (l *loopback) send(lane peerlink.Lane, frame []byte) error {
	if wake.IsClosed(l.closed) {
		return peerlink.ErrClosed
	}
	if err := l.mux.CheckFrame(len(frame)); err != nil {
		return err
	}
	if l.bytes.Add(int64(len(frame))) <= int64(l.mux.queue) {
		select {
		case l.queue <- loopFrame{lane: lane, frame: slices.Clone(frame)}:
			return nil
		default:
		}
	}
	l.bytes.Add(-int64(len(frame)))
	return transport.ErrFull
}

// beforeWrite has f called behind the queued frames. It reports false if the queue is full.
func (l *loopback) beforeWrite(f func()) bool {
	select {
	case l.queue <- loopFrame{call: f}:
		return true
	default:
		return false
	}
}

func (l *loopback) run() {
	defer close(l.done)
	for {
		select {
		case <-l.closed:
			return
		case f := <-l.queue:
			if f.call != nil {
				f.call()
				continue
			}
			l.bytes.Add(-int64(len(f.frame)))
			l.mux.pause.Paused() // a look at the clock: see linkHandler.Batch
			l.mux.Receive(l.mux.Self, f.lane, f.frame)
		}
	}
}

func (l *loopback) close() {
	close(l.closed)
	<-l.done
}
