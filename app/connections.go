package app

import (
	"container/list"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/operations/upgraded"
)

const (
	// maxSurplus is how many connections beyond the limit may be open, only to be told 503. Further
	// ones wait in the kernel's backlog.
	maxSurplus = 256
	// evictAfter is how long a connection must be idle before it makes room for a new one. One that
	// was just used is likely to have its next request on the way.
	evictAfter = time.Second
)

// A limiter is a listener that bounds the open connections of a port, and its requests in progress.
// The latter need their own count, because one HTTP/2 connection carries many.
type limiter struct {
	net.Listener
	limit    int
	warnings *drops.Log
	requests atomic.Int64
	port     upgraded.Port

	mu      sync.Mutex
	changed sync.Cond // a connection or the listener was closed
	closed  bool
	open    int       // without the surplus
	surplus int       // connections that were opened at the limit
	idle    list.List // of *limitedConn, the longest idle first
}

func newLimiter(l net.Listener, limit int, warnings *drops.Log) *limiter {
	m := &limiter{Listener: l, limit: limit, warnings: warnings}
	m.port.Limit = int64(limit)
	m.changed.L = &m.mu
	return m
}

// A limitedConn is counted until it is closed, also after a handler has hijacked it. Only a socket of
// package gateway is released earlier, because that has its own limit.
type limitedConn struct {
	timedConn
	limiter *limiter
	surplus bool

	// These belong to limiter.mu.
	released  bool
	idle      *list.Element
	idleSince time.Time
}

func (m *limiter) Accept() (net.Conn, error) {
	m.awaitRoom()
	accepted, err := m.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &limitedConn{timedConn: timedConn{Conn: accepted}, limiter: m}
	if evicted := m.admit(c); evicted != nil {
		m.warnings.Warn("an idle HTTP connection was closed to make room", "connections", m.attributes()...)
		_ = evicted.Close() // nothing is being written
	}
	return c, nil
}

func (m *limiter) attributes() []any {
	return []any{"address", m.Addr().String(), "limit", m.limit}
}

func (m *limiter) awaitRoom() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for m.surplus >= maxSurplus && m.open >= m.limit && !m.closed {
		m.changed.Wait() // at most readWithin, which ends a surplus connection
	}
}

// admit counts a new connection. It returns the connection that must be closed for it, if any.
func (m *limiter) admit(c *limitedConn) (evicted *limitedConn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if first := m.idle.Front(); m.open >= m.limit && first != nil {
		if oldest := first.Value.(*limitedConn); time.Since(oldest.idleSince) >= evictAfter {
			evicted = oldest
			m.release(oldest)
		}
	}
	c.surplus = m.open >= m.limit
	if c.surplus {
		m.surplus++
	} else {
		m.open++
	}
	return evicted
}

// release stops counting a connection. The caller holds mu.
func (m *limiter) release(c *limitedConn) {
	if c.released {
		return
	}
	c.released = true
	m.unlist(c)
	if c.surplus {
		m.surplus--
	} else {
		m.open--
	}
	m.changed.Signal()
}

func (m *limiter) unlist(c *limitedConn) {
	if c.idle != nil {
		m.idle.Remove(c.idle)
		c.idle = nil
	}
}

func (m *limiter) Close() error {
	m.mu.Lock()
	m.closed = true
	m.changed.Signal()
	m.mu.Unlock()
	return m.Listener.Close()
}

func (c *limitedConn) Close() error {
	c.release()
	return c.Conn.Close()
}

func (c *limitedConn) release() {
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	c.limiter.release(c)
}

// limited returns the connection that a limiter has accepted.
func limited(c net.Conn) *limitedConn {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	return c.(*limitedConn)
}

// track notes whether a connection is idle.
func (c *limitedConn) track(state http.ConnState) {
	m := c.limiter
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unlist(c)
	switch {
	case state != http.StateIdle || c.released:
	case c.surplus: // it speaks HTTP/2, and may never send a request
		time.AfterFunc(readWithin, func() { _ = c.Close() })
	default:
		c.idle, c.idleSince = m.idle.PushBack(c), time.Now()
	}
}

type surplusKey struct{}

// markSurplus notes in a connection's context whether it is surplus.
func markSurplus(ctx context.Context, c net.Conn) context.Context {
	if limited(c).surplus {
		return context.WithValue(ctx, surplusKey{}, true)
	}
	return ctx
}

// overloaded is what package gateway answers at its own limits.
const overloaded = `{"title":"Service Unavailable","status":503,"code":"overloaded","detail":"too many connections or requests are in progress"}` + "\n"

// guard answers 503 on a surplus connection, and beyond the limit of requests. Health checks pass,
// because a platform restarts a node that fails them.
func (m *limiter) guard(h http.Handler, healthPaths []string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		inProgress := m.requests.Add(1)
		defer m.requests.Add(-1)
		surplus := r.Context().Value(surplusKey{}) != nil
		if surplus {
			w.Header().Set("Connection", "close") // HTTP/2 makes a GOAWAY of it
		}
		switch {
		case slices.Contains(healthPaths, r.URL.Path):
			h.ServeHTTP(w, r)
		case surplus:
			m.refuse(w, "connections")
		case inProgress > int64(m.limit):
			m.refuse(w, "requests")
		default:
			h.ServeHTTP(w, r)
		}
	})
}

func (m *limiter) refuse(w http.ResponseWriter, reason string) {
	m.warnings.Warn("an HTTP request was refused at the limit", reason, m.attributes()...)
	m.port.LastFull.Store(time.Now().UnixNano())
	m.port.Statuses.Add(http.StatusServiceUnavailable)
	w.Header().Set("Content-Type", "application/problem+json")
	w.Header().Set("Retry-After", "1")
	w.WriteHeader(http.StatusServiceUnavailable)
	_, _ = io.WriteString(w, overloaded) // the client may have gone
}
