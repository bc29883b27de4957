// Package servertest starts the servers that .ci/provision installs, on loopback, for tests.
package servertest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// A Process is a server that ends with its test.
type Process struct {
	dir    string
	args   []string
	ready  func() bool
	cmd    *exec.Cmd
	exited chan struct{}
}

func start(t testing.TB, dir string, ready func() bool, args ...string) *Process {
	t.Helper()
	p := &Process{dir: dir, args: args, ready: ready}
	t.Cleanup(p.Kill)
	p.Start(t)
	return p
}

// Start starts a killed server again, with its data, and waits until it is ready.
func (p *Process) Start(t testing.TB) {
	t.Helper()
	log, err := os.CreateTemp(p.dir, "log")
	check(t, err)
	defer log.Close()
	cmd, exited := command(p.dir, p.args...), make(chan struct{})
	cmd.Dir, cmd.Stdout, cmd.Stderr = p.dir, log, log
	check(t, cmd.Start())
	p.cmd, p.exited = cmd, exited
	go func() { _ = cmd.Wait(); close(exited) }()
	defer time.AfterFunc(3*time.Minute, p.Kill).Stop()
	for !p.ready() {
		select {
		case <-exited:
			text, _ := os.ReadFile(log.Name())
			t.Fatalf("%s did not become ready:\n%s", p.args[0], text[max(0, len(text)-4000):])
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// Kill crashes the server.
func (p *Process) Kill() {
	if p.cmd != nil {
		_ = p.cmd.Process.Kill() // it may have exited
		<-p.exited
	}
}

// PID returns the ID of the running process.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Signal sends a signal to the server, such as SIGSTOP to freeze it.
func (p *Process) Signal(t testing.TB, signal os.Signal) {
	t.Helper()
	check(t, p.cmd.Process.Signal(signal))
}

// command inherits no environment, so that it cannot find the user's own cluster.
func command(home string, args ...string) *exec.Cmd {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env, cmd.SysProcAttr = []string{"HOME=" + home}, childAttributes()
	return cmd
}

// installed returns the path of a file that .ci/provision installs.
func installed(t testing.TB, name string) string {
	t.Helper()
	path := filepath.Join(cmp.Or(os.Getenv("TROUPE_SERVERS"), filepath.Join(os.Getenv("HOME"), ".cache", "troupe")), name)
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("%v: run .ci/provision", err)
	}
	return path
}

// freePort returns a port below the ephemeral range, which stays free while a server starts or
// restarts. It holds the UDP port of the same number as a lock against other tests and processes.
func freePort(t testing.TB) int {
	t.Helper()
	for range 100 {
		port := 3000 + rand.IntN(5000)
		lock, err := net.ListenPacket("udp", loopback(port))
		if err != nil {
			continue
		}
		t.Cleanup(func() { _ = lock.Close() })
		if l, err := net.Listen("tcp", loopback(port)); err == nil {
			check(t, l.Close())
			return port
		}
	}
	t.Fatal("no free port")
	return 0
}

func loopback(port int) string { return fmt.Sprint("127.0.0.1:", port) }

func listening(address string) func() bool {
	return func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	}
}

func write(t testing.TB, dir, name, text string) {
	t.Helper()
	check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
