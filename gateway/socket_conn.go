package gateway

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/coder/websocket"
)

// maxSilence is how long a read waits. A ping is sent in its first half, so the pong has at least the second.
// Nothing is read during a call, and so that time does not count.
const maxSilence = 2 * keepAlive

// A timedConn sets a deadline before each read and write. The library's own timeouts would cost several
// allocations for each frame.
type timedConn struct {
	net.Conn
	writeWithin time.Duration
	stalled     atomic.Bool // a write has timed out
	broken      atomic.Bool // a read has failed
}

func (c *timedConn) Read(p []byte) (int, error) {
	_ = c.SetReadDeadline(time.Now().Add(maxSilence)) // the read reports a closed connection
	n, err := c.Conn.Read(p)
	if err != nil {
		c.broken.Store(true)
	}
	if errors.Is(err, io.EOF) {
		err = net.ErrClosed // the library would take it for the end of a partial frame
	}
	return n, err
}

func (c *timedConn) Write(p []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(c.writeWithin)) // likewise
	if isInvalidClose(p) {                                // the library accepts a client's invalid reason (RFC 6455, section 8.1)
		_, err := c.Conn.Write(controlFrame(closeCode, binary.BigEndian.AppendUint16(nil, uint16(websocket.StatusInvalidFramePayloadData))))
		return len(p), err
	}
	n, err := c.Conn.Write(p)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.stalled.Store(true)
		_ = c.Close() // nothing can follow a partial frame
	}
	return n, err
}

// isInvalidClose reports whether a write is a close frame whose reason was not UTF-8. No part of a text frame looks
// like one: a close code begins with a control character, which compact JSON lacks.
func isInvalidClose(p []byte) bool {
	isClose := len(p) > 4 && p[0] == closeCode && int(p[1]) == len(p)-2 && p[2] < ' '
	return isClose && bytes.ContainsRune(p[4:], utf8.RuneError) // the library puts that in place of invalid bytes
}

// A hijacker gives the library a timedConn.
type hijacker struct {
	http.ResponseWriter
	conn *timedConn
}

func (h *hijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if lazy, ok := h.ResponseWriter.(interface{ WriteHeaderNow() }); ok { // Gin holds the status back
		lazy.WriteHeaderNow()
	}
	conn, buffers, err := http.NewResponseController(h.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	h.conn.Conn = conn
	buffers.Writer.Reset(h.conn) // the library does the same for the reader
	return h.conn, buffers, nil
}

func canHijack(w http.ResponseWriter) bool {
	switch w := w.(type) {
	case http.Hijacker:
		return true
	case interface{ Unwrap() http.ResponseWriter }:
		return canHijack(w.Unwrap())
	}
	return false
}
