// Package upgraded tracks the WebSockets of an HTTP server, which http.Server.Shutdown ignores. Package gateway adds
// them, and package app waits for them. It also restores the headers that a browser cannot send when it opens one.
package upgraded

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/wake"
)

// A shutdown closes one socket at a time, so that their clients do not all connect again at once.
const (
	closeEvery  = time.Millisecond
	closeWithin = 5 * time.Second
)

// HostKey is the context key of a request's [Host]. Only a server of package app has one.
type HostKey struct{}

// A Host is what a server offers to one connection.
type Host struct {
	Sockets *Set
	Release func() // stops counting the connection towards the server's limit
	Port    *Port
}

// A Port tells a gateway about its server's own limit, at which requests are refused before they reach the gateway.
type Port struct {
	Limit    int64
	LastFull atomic.Int64      // when the limit last refused a request, in Unix nanoseconds
	Statuses *observe.Statuses // may be nil
}

// A Socket is an open WebSocket.
type Socket interface {
	// Restart begins to close it, with the advice to connect again. It does not block.
	Restart()
}

// A Set has the sockets of one server. Its zero value is empty.
type Set struct {
	mu    sync.Mutex
	open  map[Socket]struct{}
	empty chan struct{} // nil until the shutdown
}

// Add adds a socket, or restarts it if the shutdown has begun.
func (s *Set) Add(socket Socket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.empty != nil {
		socket.Restart()
		return
	}
	if s.open == nil {
		s.open = map[Socket]struct{}{}
	}
	s.open[socket] = struct{}{}
}

// Remove notes that a socket is closed.
func (s *Set) Remove(socket Socket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, had := s.open[socket]
	delete(s.open, socket)
	if had && len(s.open) == 0 && s.empty != nil {
		close(s.empty)
	}
}

// Shutdown restarts all sockets within 5 s, and reports whether they were closed before ctx ended.
func (s *Set) Shutdown(ctx context.Context) bool {
	sockets, empty := s.stop()
	if len(sockets) == 0 {
		return true
	}
	spread := closeWithin
	if deadline, ok := ctx.Deadline(); ok {
		spread = min(spread, time.Until(deadline)/2) // the last ones need time to close
	}
	start, step := time.Now(), min(closeEvery, spread/time.Duration(len(sockets)))
	for i, socket := range sockets {
		if ctx.Err() == nil {
			time.Sleep(time.Duration(i)*step - time.Since(start))
		}
		socket.Restart()
	}
	return wake.Await(ctx, empty)
}

func (s *Set) stop() ([]Socket, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.empty == nil {
		s.empty = make(chan struct{})
	}
	return slices.Collect(maps.Keys(s.open)), s.empty
}
