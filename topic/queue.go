package topic

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/wake"
)

// A queue is a subscriber's bounded buffer.
type queue struct {
	maxCount, maxBytes int
	ready              chan struct{}
	dropped            atomic.Uint64

	mu       sync.Mutex
	messages [][]byte
	bytes    int
	refused  bool // its buffer has been full
	err      error
}

func newQueue() *queue {
	return &queue{maxCount: 1024, maxBytes: 4 << 20, ready: make(chan struct{}, 1)}
}

func (q *queue) offer(body []byte) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if n := len(q.messages); n >= q.maxCount || n > 0 && q.bytes+len(body) > q.maxBytes {
		q.refused = true
		return false
	}
	q.messages, q.bytes = append(q.messages, body), q.bytes+len(body)
	wake.Signal(q.ready)
	return true
}

func (q *queue) hasRefused() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.refused
}

func (q *queue) close(err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.messages, q.err = nil, err
	wake.Signal(q.ready)
}

// take relies on ready holding a token whenever there is a message or an error.
func (q *queue) take(ctx context.Context) ([]byte, error) {
	for ctx.Err() == nil {
		if woken := wake.Await(ctx, q.ready); woken {
			if body, ok, err := q.pop(); ok || err != nil {
				return body, err
			}
		}
	}
	return nil, ctx.Err()
}

func (q *queue) pop() (body []byte, ok bool, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if ok = len(q.messages) > 0; ok {
		body, q.messages[0] = q.messages[0], nil
		q.messages, q.bytes = q.messages[1:], q.bytes-len(body)
	}
	if len(q.messages) > 0 || q.err != nil {
		wake.Signal(q.ready)
	}
	return body, ok, q.err
}
