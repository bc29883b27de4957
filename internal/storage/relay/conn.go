package relay

import (
	"net"
	"os"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/wake"
)

// A conn makes a stream a net.Conn for one reader and one writer. The network's mutex guards its fields.
type conn struct {
	network        *Network
	stream         *stream
	reader, writer waiter
}

type waiter struct {
	deadline time.Time
	woken    chan struct{}
}

func newConn(n *Network, s *stream) *conn {
	c := &conn{n, s, waiter{woken: make(chan struct{}, 1)}, waiter{woken: make(chan struct{}, 1)}}
	s.changed = func() {
		wake.Signal(c.reader.woken)
		wake.Signal(c.writer.woken)
	}
	return c
}

func (c *conn) Read(b []byte) (int, error) { return c.transfer(&c.reader, c.stream.readInto, b) }

func (c *conn) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		var n int
		n, err = c.transfer(&c.writer, c.stream.write, b[written:])
		written += n
	}
	return written, err
}

// transfer calls try until it moves some bytes or fails.
func (c *conn) transfer(w *waiter, try func([]byte) (int, error), b []byte) (n int, err error) {
	for {
		var deadline time.Time
		c.update(func() {
			deadline, err = w.deadline, os.ErrDeadlineExceeded
			if deadline.IsZero() || time.Now().Before(deadline) {
				n, err = try(b)
			}
		})
		if n > 0 || err != nil || len(b) == 0 {
			return n, err
		}
		var expired <-chan time.Time
		if !deadline.IsZero() {
			expired = time.After(time.Until(deadline))
		}
		select {
		case <-w.woken:
		case <-expired:
		}
	}
}

// update calls f under the lock, and asks for an exchange if the stream has come to need one.
func (c *conn) update(f func()) {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	before := c.stream.cannotWait()
	f()
	if !before && c.stream.cannotWait() {
		wake.Signal(c.network.hurry)
	}
}

func (c *conn) Close() error {
	c.update(func() { c.network.table.close(c.stream) })
	return nil
}

func (c *conn) SetDeadline(t time.Time) error      { return c.setDeadline(t, &c.reader, &c.writer) }
func (c *conn) SetReadDeadline(t time.Time) error  { return c.setDeadline(t, &c.reader) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadline(t, &c.writer) }

func (c *conn) setDeadline(t time.Time, waiters ...*waiter) error {
	c.update(func() {
		for _, w := range waiters {
			w.deadline = t
			wake.Signal(w.woken)
		}
	})
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return c.network.Addr() }
func (c *conn) RemoteAddr() net.Addr { return addr{c.stream.peer} }

type addr struct{ member.Address }

func (addr) Network() string { return "relay" }
