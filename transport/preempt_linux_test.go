//go:build !race && !msan && !asan

package transport

import (
	"net"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"
)

const (
	preemptedPeer = "TROUPE_TEST_PREEMPTED_PEER"
	spinLimit     = 20 * time.Second // the monitor of an idle process sleeps for a minute
)

// A handler that a frame starts must be preempted, although the read has bypassed the scheduler. The
// handler runs in a process with one processor and no other timer, where nothing else preempts it.
func TestHandlerIsPreemptedAfterARawRead(t *testing.T) {
	if address := os.Getenv(preemptedPeer); address != "" {
		handleFrames(t, address)
		return
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer func() { _ = l.Close() }()
	program, err := os.Executable()
	must(err)
	child := exec.CommandContext(t.Context(), program, "-test.run=^"+t.Name()+"$", "-test.timeout=0")
	child.Env = append(os.Environ(), preemptedPeer+"="+l.Addr().String(), "GOMAXPROCS=1", "GOGC=off")
	must(child.Start())
	t.Cleanup(func() { _ = child.Wait() })
	conn, err := l.Accept()
	must(err)
	defer hangUp(conn)
	exchange := func(frame byte) byte {
		b := []byte{frame}
		_, err := conn.Write(b)
		must(err)
		_, err = conn.Read(b)
		must(err)
		return b[0]
	}
	for _, pause := range []time.Duration{monitorPeriod / 5, monitorPeriod / 2, 3 * monitorPeriod / 2, 10 * monitorPeriod} {
		for range 20 {
			exchange('e')
			time.Sleep(monitorPeriod / 5)
		}
		time.Sleep(pause)
		if exchange('s') != 'y' {
			t.Fatalf("a handler that started after %v of silence ran for %v without being preempted", pause, spinLimit)
		}
	}
}

// handleFrames echoes each byte. For 's' it spins, and answers 'y' if another goroutine ran meanwhile.
func handleFrames(t *testing.T, address string) {
	plain, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	conn, b := new(sockets).wrap(plain), make([]byte, 1)
	for {
		if _, err := conn.Read(b); err != nil {
			return
		}
		if b[0] == 's' && spinUntilPreempted() {
			b[0] = 'y'
		}
		if _, err := conn.Write(b); err != nil {
			return
		}
	}
}

func spinUntilPreempted() bool {
	var ran atomic.Bool
	go ran.Store(true)
	for began := time.Now(); time.Since(began) < spinLimit; {
		if ran.Load() {
			return true
		}
	}
	return false
}
