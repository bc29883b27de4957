//go:build !race && !msan && !asan

package transport

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// sockets makes the TCP connections of one endpoint read and write without notifying Go's scheduler.
//
// An ordinary system call wakes the runtime's monitor thread if the process was idle, and that
// thread then polls every 20 µs in case the call blocks. A node that exchanges requests and replies
// is idle thousands of times a second, and its sockets never block, so this is wasted.
//
// The monitor also preempts goroutines, so it must not sleep through a long handler that a frame
// has started. It never sleeps past a timer. Calls therefore bypass the scheduler only while a timer
// of monitorPeriod is pending.
type sockets struct {
	pending atomic.Bool // the timer is running
	used    atomic.Bool // a call was made since the timer was set
}

// monitorPeriod is the longest interval at which the runtime's monitor checks a busy process.
const monitorPeriod = 10 * time.Millisecond

// bypass reports whether a call may bypass the scheduler, and keeps the timer pending for the next.
func (s *sockets) bypass() bool {
	if s.pending.Load() {
		if !s.used.Load() {
			s.used.Store(true)
		}
		return true
	}
	if s.pending.CompareAndSwap(false, true) {
		time.AfterFunc(monitorPeriod, s.expire)
	}
	return false
}

func (s *sockets) expire() {
	if s.used.Swap(false) {
		time.AfterFunc(monitorPeriod, s.expire)
	} else {
		s.pending.Store(false)
	}
}

// call reads or writes once. b is not empty.
func (s *sockets) call(trap, fd uintptr, b []byte) (int, syscall.Errno) {
	for {
		var n uintptr
		var errno syscall.Errno
		if s.bypass() {
			n, _, errno = syscall.RawSyscall(trap, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
		} else {
			n, _, errno = syscall.Syscall(trap, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
		}
		if errno == 0 {
			return int(n), 0
		}
		if errno != syscall.EINTR {
			return 0, errno
		}
	}
}

// wrap returns conn itself unless it is a plain TCP connection.
func (s *sockets) wrap(conn net.Conn) net.Conn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return conn
	}
	c := &socket{Conn: conn}
	c.in = direction{op: "read", wait: raw.Read, try: func(fd uintptr) bool {
		c.in.n, c.in.errno = s.call(syscall.SYS_READ, fd, c.in.b)
		return c.in.errno != syscall.EAGAIN
	}}
	c.out = direction{op: "write", wait: raw.Write, try: func(fd uintptr) bool {
		for c.out.errno = 0; c.out.errno == 0 && c.out.n < len(c.out.b); {
			var n int
			n, c.out.errno = s.call(syscall.SYS_WRITE, fd, c.out.b[c.out.n:])
			c.out.n += n
		}
		return c.out.errno != syscall.EAGAIN
	}}
	return c
}

// A socket is a connection of [sockets]. It has the deadlines and errors of a *net.TCPConn.
type socket struct {
	net.Conn
	in, out direction
}

// A direction holds the arguments and results of the current Read or Write, so that neither allocates.
type direction struct {
	op   string
	try  func(fd uintptr) (done bool)
	wait func(try func(fd uintptr) bool) error // calls try whenever the socket is ready

	mu    sync.Mutex
	b     []byte
	n     int
	errno syscall.Errno
}

func (c *socket) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return c.Conn.Read(b)
	}
	n, err := c.transfer(&c.in, b)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

func (c *socket) Write(b []byte) (int, error) { return c.transfer(&c.out, b) }

func (c *socket) transfer(d *direction, b []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.b, d.n, d.errno = b, 0, 0
	err := d.wait(d.try)
	d.b = nil
	if failed, ok := errors.AsType[*net.OpError](err); ok {
		failed.Op = d.op
	} else if err == nil && d.errno != 0 {
		err = &net.OpError{Op: d.op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(d.op, d.errno)}
	}
	return d.n, err
}
