package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
)

// A server is a PostgreSQL server with default settings unless the flag has others, on a loopback port.
type server struct {
	dir, port, url string
	cmd            *exec.Cmd
	conn           *pgx.Conn
}

func startServer(ctx context.Context) (s *server, err error) {
	programs, err := exec.CommandContext(ctx, "pg_config", "--bindir").Output()
	if err != nil {
		return nil, fmt.Errorf("find PostgreSQL's programs: %w", err)
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	s = &server{port: strconv.Itoa(l.Addr().(*net.TCPAddr).Port)}
	s.url = "postgres://bench@127.0.0.1:" + s.port + "/postgres"
	if s.dir, err = os.MkdirTemp("", "speed-postgres"); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	if err = cmp.Or(l.Close(), s.start(ctx, strings.TrimSpace(string(programs)))); err != nil {
		s.stop()
		return nil, fmt.Errorf("start PostgreSQL: %w", err)
	}
	return s, nil
}

func (s *server) start(ctx context.Context, programs string) (err error) {
	attr := &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGQUIT}
	if os.Getuid() == 0 { // the server refuses to run as root
		u, err := user.Lookup("postgres")
		if err != nil {
			return err
		}
		uid, _ := strconv.ParseUint(u.Uid, 10, 32)
		gid, _ := strconv.ParseUint(u.Gid, 10, 32)
		attr.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
		if err := os.Chown(s.dir, int(uid), int(gid)); err != nil {
			return err
		}
	}
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, filepath.Join(programs, name), append([]string{"-D", s.dir}, args...)...)
		cmd.Dir, cmd.SysProcAttr = s.dir, attr
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) }
		return cmd
	}
	if out, err := command("initdb", "-U", "bench", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync").CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	cmd := command("postgres", "-h", "127.0.0.1", "-p", s.port, "-k", s.dir)
	for setting := range strings.FieldsSeq(*settings) {
		cmd.Args = append(cmd.Args, "-c", setting)
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	s.cmd = cmd
	for range 300 {
		if s.conn, err = pgx.Connect(ctx, s.url); err == nil || ctx.Err() != nil {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	return err
}

func (s *server) stop() {
	if s.cmd != nil {
		_, _ = s.cmd.Cancel(), s.cmd.Wait() // its data is discarded
	}
	if err := os.RemoveAll(s.dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
}

// A usage is a reading of the CPU time of a process group and of the server, and of the WAL.
type usage struct{ client, server, wal float64 }

func (u usage) since(before usage, operations float64) sample {
	return sample{0, (u.client - before.client) / operations, (u.server - before.server) / operations, (u.wal - before.wal) / operations}
}

func (s *server) usage(ctx context.Context, clientGroup int) (u usage) {
	const tick = 10_000 // microseconds
	paths, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, path := range paths {
		text, _ := os.ReadFile(path) // the process may have ended
		var f [14]float64            // from the fourth field on; see proc(5)
		fields := strings.Fields(string(text[strings.LastIndex(string(text), ")")+1:]))
		if len(fields) <= len(f) {
			continue
		}
		for i := range f {
			f[i], _ = strconv.ParseFloat(fields[i+1], 64)
		}
		parent, group, cpu := int(f[0]), int(f[1]), tick*(f[10]+f[11]+f[12]+f[13]) // including children that ended
		switch postmaster := s.cmd.Process.Pid; {
		case group == clientGroup:
			u.client += cpu
		case group == postmaster || parent == postmaster:
			u.server += cpu
		}
	}
	if err := s.conn.QueryRow(ctx, `SELECT pg_current_wal_insert_lsn() - '0/0'`).Scan(&u.wal); err != nil {
		fmt.Fprintln(os.Stderr, "read the WAL position:", err)
	}
	return u
}
