package mux

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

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
		case l.queue <- loopFrame{lane, slices.Clone(frame)}:
			return nil
		default:
		}
	}
	l.bytes.Add(-int64(len(frame)))
	return transport.ErrFull
}

// sendWait is send, except that it waits for room until ctx ends.
func (l *loopback) sendWait(ctx context.Context, lane peerlink.Lane, frame []byte) error {
	for {
		if err := l.send(lane, frame); !errors.Is(err, transport.ErrFull) {
			return err
		}
		if wake.SleepUnless(ctx, l.closed, time.Millisecond); ctx.Err() != nil {
			return fmt.Errorf("%w: %d frames of %d bytes are queued on the loopback: %w", transport.ErrFull, len(l.queue), l.bytes.Load(), ctx.Err())
		}
	}
}

func (l *loopback) run() {
	defer close(l.done)
	for {
		select {
		case <-l.closed:
			return
		case f := <-l.queue:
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
