package report

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/wake"
)

// A sharedRead keeps the result of a read from the store, so that its cost does not depend on the number of clients.
type sharedRead[T any] struct {
	mu      sync.Mutex
	value   *T    // of the last success
	err     error // of the last read
	expires time.Time
	reading chan struct{} // closed at the end of the read in progress; nil if there is none
}

const (
	sharedFor     = 10 * time.Second // at least
	sharedRest    = 20               // times the duration of the read
	sharedTimeout = 30 * time.Second
)

// get starts a read if one is due, and waits for it until ctx ends. It returns the latest value, which may be nil, and the
// error of the latest read.
func (s *sharedRead[T]) get(ctx context.Context, n *troupe.Node, read func(context.Context) (T, error)) (*T, error) {
	s.mu.Lock()
	if s.reading == nil && !time.Now().Before(s.expires) {
		s.reading = make(chan struct{})
		go s.refresh(n, read)
	}
	reading := s.reading
	s.mu.Unlock()
	if reading != nil {
		wake.Await(ctx, reading)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.value == nil {
		return nil, cmp.Or(s.err, ctx.Err())
	}
	return s.value, s.err
}

// refresh makes one read. It does not use the context of the request that started it, because other
// requests wait for the same result.
func (s *sharedRead[T]) refresh(n *troupe.Node, read func(context.Context) (T, error)) {
	ctx, cancel := whileRunning(n, sharedTimeout)
	defer cancel()
	began := time.Now()
	value, err := read(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	lifetime := sharedFor
	if err == nil {
		s.value, lifetime = &value, max(sharedFor, min(sharedRest*time.Since(began), 5*time.Minute))
	}
	close(s.reading)
	s.reading, s.err, s.expires = nil, err, time.Now().Add(lifetime)
}

// whileRunning returns a context that ends after a time, or with the node.
func whileRunning(n *troupe.Node, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	go func() {
		if woken := wake.Await(ctx, n.Done()); woken {
			cancel()
		}
	}()
	return ctx, cancel
}
