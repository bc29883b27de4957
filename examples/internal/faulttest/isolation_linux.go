package faulttest

import (
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// bridgeVariable tells an isolated node the directory of the Unix sockets, and then the addresses of its two
// ports and of the service that it calls.
const bridgeVariable = "FAULT_TEST_BRIDGE"

// isolate returns a function that gives a command a network namespace of its own. Only the given addresses work
// across it, each through a Unix socket.
func isolate(t *testing.T, api, manage, service string) func(*exec.Cmd) {
	dir, err := os.MkdirTemp("", "bridge") //nolint:usetesting // the test's own directory may be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	for _, b := range bridges(dir, api, manage, service) {
		l, err := b.reversed().open()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
	}
	return func(cmd *exec.Cmd) {
		cmd.Env = append(cmd.Env, bridgeVariable+"="+strings.Join([]string{dir, api, manage, service}, ","))
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		if os.Getuid() != 0 {
			cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
			cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
			cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
		}
	}
}

// OpenBridges connects a node to its test if it is isolated. The node calls it first.
func OpenBridges() error {
	args := strings.Split(os.Getenv(bridgeVariable), ",")
	if len(args) == 1 {
		return nil
	}
	if err := enableLoopback(); err != nil {
		return err
	}
	for _, b := range bridges(args[0], args[1], args[2], args[3]) {
		if _, err := b.open(); err != nil {
			return err
		}
	}
	return nil
}

func enableLoopback() error {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(socket) }()
	request, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_UP)
	return unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, request)
}

type socket struct{ network, address string }

// A bridge passes on the connections of one socket to another.
type bridge struct{ from, to socket }

// bridges returns those inside the namespace.
func bridges(dir, api, manage, service string) []bridge {
	inward := func(address string) bridge {
		return bridge{socket{"unix", filepath.Join(dir, address)}, socket{"tcp", address}}
	}
	return []bridge{inward(api), inward(manage), inward(service).reversed()}
}

func (b bridge) reversed() bridge { return bridge{b.to, b.from} }

func (b bridge) open() (io.Closer, error) {
	if b.from.network == "unix" {
		_ = os.Remove(b.from.address) // that of an earlier process
	}
	l, err := net.Listen(b.from.network, b.from.address)
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go b.pass(conn)
		}
	}()
	return l, nil
}

func (b bridge) pass(in net.Conn) {
	defer in.Close()
	out, err := net.Dial(b.to.network, b.to.address)
	if err != nil {
		return
	}
	go func() {
		defer out.Close()
		_, _ = io.Copy(out, in)
	}()
	_, _ = io.Copy(in, out)
}
