package app

import (
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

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

// timeStreams does for each HTTP/2 request what a timedConn does for a connection. There, a client
// can stop reading one response while the connection stays writable.
func timeStreams(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor < 2 {
			h.ServeHTTP(w, r)
			return
		}
		timed := &timedWriter{ResponseWriter: w}
		h.ServeHTTP(timed, r)
		timed.limit(time.Now().Add(writeWithin)) // for what is still buffered
	})
}

// A timedWriter has a deadline only while it writes, because HTTP/2 ends even an idle response at
// its deadline.
type timedWriter struct {
	http.ResponseWriter
	ownDeadline atomic.Bool
}

func (w *timedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *timedWriter) SetWriteDeadline(t time.Time) error {
	w.ownDeadline.Store(!t.IsZero())
	return http.NewResponseController(w.ResponseWriter).SetWriteDeadline(t)
}

func (w *timedWriter) limit(t time.Time) {
	if !w.ownDeadline.Load() {
		_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(t) // HTTP/2 supports it
	}
}

func (w *timedWriter) Write(p []byte) (written int, err error) {
	defer w.limit(time.Time{})
	for {
		w.limit(time.Now().Add(writeWithin))
		n, err := w.ResponseWriter.Write(p[written:min(written+writeChunk, len(p))])
		written += n
		if err != nil || written == len(p) {
			return written, err
		}
	}
}

func (w *timedWriter) FlushError() error {
	w.limit(time.Now().Add(writeWithin))
	defer w.limit(time.Time{})
	return http.NewResponseController(w.ResponseWriter).Flush()
}

func (w *timedWriter) Flush() { _ = w.FlushError() } // the next write fails too
