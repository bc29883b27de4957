//go:build !race && !msan && !asan

package transport

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

// socketPair returns a wrapped connection and its plain peer.
func socketPair(t *testing.T) (net.Conn, *net.TCPConn) {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	near, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	far, err := l.AcceptTCP()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { hangUp(near); hangUp(far) })
	wrapped := new(sockets).wrap(near)
	if _, ok := wrapped.(*socket); !ok {
		t.Fatalf("a TCP connection is wrapped as %T", wrapped)
	}
	return wrapped, far
}

func TestSocketCarriesMoreThanItsBuffers(t *testing.T) {
	c, far := socketPair(t)
	sent := make([]byte, 32<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	go func() {
		_, _ = io.CopyN(far, far, int64(len(sent)))
		hangUp(far)
	}()
	written := make(chan int)
	go func() {
		n, _ := c.Write(sent)
		written <- n
	}()
	got, err := io.ReadAll(c)
	if n := <-written; err != nil || n != len(sent) || !bytes.Equal(got, sent) {
		t.Errorf("wrote %d of %d bytes, read %d: %v", n, len(sent), len(got), err)
	}
}

func TestSocketErrors(t *testing.T) {
	check := func(t *testing.T, op string, err error, is bool) {
		t.Helper()
		if !is || !strings.HasPrefix(err.Error(), op+" tcp 127.0.0.1:") {
			t.Errorf("%s: %v", op, err)
		}
	}
	t.Run("deadline", func(t *testing.T) {
		c, far := socketPair(t)
		_ = c.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
		_, err := c.Read(make([]byte, 1))
		check(t, "read", err, errors.Is(err, os.ErrDeadlineExceeded))

		go func() { // the write has begun, and cannot finish
			_, _ = far.Read(make([]byte, 1))
			_ = c.SetWriteDeadline(time.Unix(1, 0))
		}()
		n, err := c.Write(make([]byte, 64<<20))
		check(t, "write", err, errors.Is(err, os.ErrDeadlineExceeded))
		hangUp(c)
		if rest, _ := io.Copy(io.Discard, far); int(rest)+1 != n {
			t.Errorf("Write reports %d bytes, and %d arrive", n, rest+1)
		}
	})
	t.Run("closed while reading", func(t *testing.T) {
		c, _ := socketPair(t)
		time.AfterFunc(10*time.Millisecond, func() { hangUp(c) })
		_, err := c.Read(make([]byte, 1))
		check(t, "read", err, errors.Is(err, net.ErrClosed))
	})
	t.Run("reset", func(t *testing.T) {
		c, far := socketPair(t)
		_ = far.SetLinger(0)
		hangUp(far)
		_, err := c.Read(make([]byte, 1))
		check(t, "read", err, peerlink.ConnReset(err))
		_, err = c.Write([]byte{1})
		check(t, "write", err, peerlink.BrokenPipe(err))
	})
}

// Without a pending timer the runtime's monitor could sleep while handlers occupy every processor.
func TestSocketsBypassTheSchedulerOnlyWhileInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s sockets
		for range 2 {
			if s.bypass() {
				t.Fatal("the first call after a pause does not wake the monitor")
			}
			for i := range 100 {
				if time.Sleep(monitorPeriod / 3); !s.bypass() {
					t.Fatalf("call %d of a steady stream wakes the monitor", i)
				}
			}
			time.Sleep(3 * monitorPeriod)
		}
	})
}
