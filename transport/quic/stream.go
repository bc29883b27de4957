package quic

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	quicgo "github.com/quic-go/quic-go"

	"github.com/troupe-go/troupe/transport/internal/native"
)

// A stream is a QUIC stream as a net.Conn.
type stream struct {
	*quicgo.Stream
	conn    *quicgo.Conn
	release func()
	closed  atomic.Bool
	writing sync.Mutex // quic-go forbids Close during a Write
}

func (s *stream) LocalAddr() net.Addr  { return s.conn.LocalAddr() }
func (s *stream) RemoteAddr() net.Addr { return s.conn.RemoteAddr() }

// Session implements native.Conn.
func (s *stream) Session() tls.ConnectionState { return s.conn.ConnectionState().TLS }

func (s *stream) Read(b []byte) (int, error) {
	n, err := s.Stream.Read(b)
	if n > 0 {
		return n, nil // as with TCP, an error comes by itself in the next call
	}
	return 0, translate(err)
}

func (s *stream) Write(b []byte) (int, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.closed.Load() {
		return 0, net.ErrClosed
	}
	n, err := s.Stream.Write(b)
	return n, translate(err)
}

// Close interrupts Read and Write. What was written is delivered while the connection lasts.
func (s *stream) Close() error {
	if s.closed.Swap(true) {
		return nil
	}
	defer s.release()
	s.CancelRead(0)
	_ = s.SetWriteDeadline(time.Now()) // cannot fail
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.Stream.Close()
}

// translate maps errors to those by which package transport classifies TCP failures. None becomes
// a refused connection, which would count as evidence of a crash.
func translate(err error) error {
	if e, ok := errors.AsType[*quicgo.TransportError](err); ok && e.ErrorCode.IsCryptoError() {
		return fmt.Errorf("%w: %w", native.ErrHandshake, err)
	}
	if e, ok := errors.AsType[*quicgo.ApplicationError](err); ok && e.Remote {
		return io.EOF
	}
	if e, ok := errors.AsType[*quicgo.StreamError](err); ok {
		if e.Remote {
			return syscall.ECONNRESET
		}
		return net.ErrClosed
	}
	if _, ok := errors.AsType[*quicgo.IdleTimeoutError](err); ok {
		return fmt.Errorf("no QUIC packet from the peer: %w", os.ErrDeadlineExceeded)
	}
	return err
}
