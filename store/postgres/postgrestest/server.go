// Package postgrestest runs private PostgreSQL and PgBouncer servers for tests.
//
// It uses the programs on PATH or in the usual package directories and never installs anything.
// A server keeps its files in a temporary directory and listens only on a Unix socket there.
// Under root it runs as the user postgres or nobody. Windows is not supported.
package postgrestest

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
)

// ErrUnavailable reports that a server program is not installed or cannot run on this system.
var ErrUnavailable = errors.New("postgrestest: server unavailable (`make integration` provides it)")

// A Server is a private PostgreSQL server with fsync off. Its methods may be called from any
// goroutine, inside or outside a synctest bubble, provided it was started outside one.
type Server struct {
	mu sync.Mutex
	p  *process
}

// New starts a server that is removed when the test ends. Errors are handled by [Require].
func New(t testing.TB) *Server {
	t.Helper()
	s, err := Start()
	Require(t, err)
	closeAfter(t, s.Close)
	return s
}

// Require ends the test unless err is nil. It skips the test for [ErrUnavailable], except when
// the environment has CI=true, and fails it otherwise.
func Require(t testing.TB, err error) {
	t.Helper()
	switch {
	case err == nil:
	case errors.Is(err, ErrUnavailable) && os.Getenv("CI") != "true":
		t.Skip(err)
	default:
		t.Fatal(err)
	}
}

func closeAfter(t testing.TB, f func() error) {
	t.Cleanup(func() {
		if err := f(); err != nil {
			t.Error(err)
		}
	})
}

// Start starts a server and waits until it accepts connections. The error wraps [ErrUnavailable]
// if PostgreSQL is not installed.
func Start() (*Server, error) {
	empty, err := emptyDatabase()
	if err != nil {
		return nil, fmt.Errorf("start PostgreSQL: %w", err)
	}
	return start(empty.copyTo)
}

// start starts a server on the directory that createData makes.
func start(createData func(*process) error) (*Server, error) {
	p, err := newProcess("postgres")
	if err != nil {
		return nil, err
	}
	p.args = []string{
		"-D", "data", "-k", p.dir, "-p", port, "-F", "-c", "listen_addresses=",
		"-c", "max_connections=100", "-c", "shared_buffers=32MB",
		"-c", "dynamic_shared_memory_type=mmap", // in the directory, so a crash leaks nothing
	}
	err = createData(p)
	if err == nil {
		err = p.start()
	}
	s := &Server{p: p}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start PostgreSQL: %w", err), s.Close())
	}
	return s, nil
}

// Standby starts a streaming replica of s that is removed when the test ends. Promote it with
// SELECT pg_promote().
func (s *Server) Standby(t testing.TB) *Server {
	t.Helper()
	standby, err := start(func(p *process) error {
		return p.runTool("pg_basebackup", "-d", s.URL(), "-R", "--checkpoint=fast", "-D", "data", "--no-sync")
	})
	Require(t, err)
	closeAfter(t, standby.Close)
	return standby
}

// Close stops the server and removes its files.
func (s *Server) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.p.close(syscall.SIGQUIT)
}

// Restart stops the server without flushing its buffers, as a crash does, and starts it again.
func (s *Server) Restart() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return errors.Join(s.p.stop(syscall.SIGQUIT), s.p.start())
}

// PID returns the process ID of the server, whose children serve one connection each.
func (s *Server) PID() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.p.running == nil {
		return 0
	}
	return s.p.running.Pid
}

// URL returns the superuser's connection URL. Append further parameters with "&".
func (s *Server) URL() string { return socketURL(s.p.dir) }

// port only names the socket file. It is explicit so that PGPORT has no effect.
const port = "5432"

func socketURL(dir string) string {
	return "postgres:///postgres?host=" + url.PathEscape(dir) + "&port=" + port + "&user=postgres"
}

// PgBouncer starts a PgBouncer in front of s and returns its connection URL. Mode is its
// pool_mode, such as "session" or "transaction". Each setting is a line for the [pgbouncer]
// section. The pooler stops when the test ends. Errors are handled by [Require].
func (s *Server) PgBouncer(t testing.TB, mode string, settings ...string) string {
	t.Helper()
	p, err := newProcess("pgbouncer")
	Require(t, err)
	closeAfter(t, func() error { return p.close(syscall.SIGKILL) })
	config := fmt.Appendf(nil, `[databases]
* = host=%[1]s port=%[2]s user=postgres
[pgbouncer]
unix_socket_dir = %[3]s
listen_port = %[2]s
auth_type = any
default_pool_size = 50
pool_mode = %[4]s
`, s.p.dir, port, p.dir, mode)
	for _, line := range settings {
		config = fmt.Appendln(config, line)
	}
	path := filepath.Join(p.dir, "pgbouncer.ini")
	Require(t, os.WriteFile(path, config, 0o600))
	Require(t, grant(path, p.attr))
	p.args = []string{path}
	Require(t, p.start())
	return socketURL(p.dir)
}
