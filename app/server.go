package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/troupe-go/troupe/internal/accept"
)

// Nothing bounds a whole response, because an event stream has no end.
const (
	readWithin  = 10 * time.Second // a request with its body
	writeWithin = 20 * time.Second // each writeChunk bytes
	writeChunk  = 64 << 10
	idleFor     = time.Minute
	maxHeader   = 16 << 10
	// silentFor is how long shutdown waits for the first request on a connection. Browsers open
	// connections that they never use.
	silentFor = time.Second
)

// A server is one HTTP port.
type server struct {
	listener net.Listener
	http     http.Server
	serving  sync.WaitGroup
	unused   sync.Map // connections without a request yet, as keys
}

// listen binds the address of a flag.
func listen(flag, address string) (*server, error) {
	l, err := net.Listen("tcp", cmp.Or(address, "127.0.0.1:0"))
	if err != nil {
		return nil, bindError(flag, address, err)
	}
	return &server{listener: l}, nil
}

// bindError names the flag and the cause once.
func bindError(flag, address string, err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err
	}
	if call, ok := errors.AsType[*os.SyscallError](err); ok {
		err = call.Err
	}
	hint := ""
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		hint = ": another node may be running; stop it, or use another port"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		hint = ": use an address of this machine"
	}
	return fmt.Errorf("%s %s: %w%s", flag, address, err, hint)
}

// url returns a base URL that works on this machine.
func (s *server) url() string {
	if a, ok := s.listener.Addr().(*net.TCPAddr); ok && a.IP.IsUnspecified() {
		return fmt.Sprint("http://localhost:", a.Port)
	}
	return "http://" + s.listener.Addr().String()
}

// serve serves in the background, and calls failed if the listener breaks.
func (s *server) serve(h http.Handler, log *slog.Logger, failed func(error)) {
	s.http = http.Server{
		Handler: h, ReadTimeout: readWithin, IdleTimeout: idleFor, MaxHeaderBytes: maxHeader,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn),
		ConnState: func(c net.Conn, state http.ConnState) {
			if state == http.StateNew {
				s.unused.Store(c, nil)
			} else {
				s.unused.Delete(c)
			}
		},
	}
	s.serving.Go(func() {
		if err := s.http.Serve(timedListener{s.listener}); !errors.Is(err, http.ErrServerClosed) {
			failed(fmt.Errorf("serve %s: %w", s.listener.Addr(), err))
		}
	})
}

// close stops accepting connections and waits for the requests in progress. It reports whether
// they finished within the limit; otherwise they are cut off.
func (s *server) close(limit time.Duration) (finished bool) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	silent := time.AfterFunc(silentFor, func() {
		for c := range s.unused.Range {
			_ = c.(net.Conn).Close() // nothing was written
		}
	})
	defer silent.Stop()
	finished = !errors.Is(s.http.Shutdown(ctx), context.DeadlineExceeded)
	_ = s.http.Close()     // fails only to close the listener again
	_ = s.listener.Close() // in case it was never served
	s.serving.Wait()
	return finished
}

// endStreams cancels requests for server-sent events when ctx ends. Other requests may finish.
func endStreams(ctx context.Context, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && accept.PrefersStream(r.Header["Accept"]) {
			stream, cancel := context.WithCancel(r.Context())
			defer cancel()
			defer context.AfterFunc(ctx, cancel)()
			r = r.WithContext(stream)
		}
		h.ServeHTTP(w, r)
	})
}

type timedListener struct{ net.Listener }

func (l timedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &timedConn{Conn: c}, nil
}

// A timedConn fails when its client stops reading, unless the handler has set its own deadline.
type timedConn struct {
	net.Conn
	ownDeadline atomic.Bool
}

func (c *timedConn) SetWriteDeadline(t time.Time) error {
	c.ownDeadline.Store(!t.IsZero())
	return c.Conn.SetWriteDeadline(t)
}

func (c *timedConn) SetDeadline(t time.Time) error {
	c.ownDeadline.Store(!t.IsZero())
	return c.Conn.SetDeadline(t)
}

func (c *timedConn) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		if !c.ownDeadline.Load() {
			_ = c.Conn.SetWriteDeadline(time.Now().Add(writeWithin)) // the write reports a closed connection
		}
		var n int
		n, err = c.Conn.Write(p[written:min(written+writeChunk, len(p))])
		written += n
	}
	return written, err
}

// CloseWrite lets package http deliver an error response before it drops an unread body.
func (c *timedConn) CloseWrite() error {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		return tcp.CloseWrite()
	}
	return nil
}
