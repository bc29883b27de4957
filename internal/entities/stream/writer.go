package stream

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
)

// flushEvery is the least time between two batches, unless the buffer is full or the attempt has returned.
const flushEvery = 20 * time.Millisecond

var errClosed = errors.New("write to a stream: the task or step of this context has returned")

// A writer buffers the chunks of one attempt for one stream.
type writer struct {
	filled, urgent chan struct{} // of capacity 1
	done           chan struct{} // closed once err is set
	err            error

	mu      sync.Mutex
	chunks  [][]byte
	bytes   int
	emptied chan struct{} // closed when chunks are taken
	closed  bool
	tail    Tail
}

func newWriter() *writer {
	return &writer{filled: make(chan struct{}, 1), urgent: make(chan struct{}, 1), done: make(chan struct{}), emptied: make(chan struct{})}
}

func (w *writer) write(ctx context.Context, chunk []byte) error {
	for {
		emptied, err := w.offer(chunk)
		if emptied == nil {
			return err
		}
		wake.Signal(w.urgent)
		select {
		case <-emptied:
		case <-w.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// offer buffers a chunk, or returns what to wait for.
func (w *writer) offer(chunk []byte) (emptied <-chan struct{}, _ error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return nil, errClosed
	}
	if wake.IsClosed(w.done) {
		return nil, w.err
	}
	if len(w.chunks) == maxChunks || w.bytes >= MaxChunk {
		return w.emptied, nil
	}
	w.chunks, w.bytes = append(w.chunks, chunk), w.bytes+len(chunk)
	wake.Signal(w.filled)
	return nil, nil
}

func (w *writer) take() (chunks [][]byte, last bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	close(w.emptied)
	chunks, w.chunks, w.bytes, w.emptied = w.chunks, nil, 0, make(chan struct{})
	return chunks, w.closed
}

// close returns once all chunks are stored, or cannot be.
func (w *writer) close() error {
	w.mu.Lock()
	if w.tail.Encoded != nil {
		w.chunks = append(w.chunks, w.tail.Encoded)
	}
	w.closed = true
	w.mu.Unlock()
	wake.Signal(w.filled)
	wake.Signal(w.urgent)
	<-w.done
	return w.err
}

// flush passes the buffer to store until the writer is closed, and then no chunks.
func (w *writer) flush(ctx context.Context, store func(chunks [][]byte) error) error {
	for last := false; !last; {
		if woken := wake.Await(ctx, w.filled); !woken {
			return ctx.Err()
		}
		pause := time.After(flushEvery)
		var chunks [][]byte
		chunks, last = w.take()
		if len(chunks) == 0 {
			continue
		}
		for event := range slices.Chunk(chunks, maxChunks) { // close can add a tail to a full buffer
			if err := store(event); err != nil {
				return err
			}
		}
		if !last {
			select {
			case <-pause:
			case <-w.urgent:
			}
		}
	}
	return store(nil)
}
