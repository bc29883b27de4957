//go:build (full || acceptance) && unix

package postgres

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
	"github.com/troupe-go/troupe/store/storetest"
)

func socketDir(t testing.TB, url string) string {
	config, err := pgconn.ParseConfig(url)
	must(t, err)
	return config.Host
}

func socketURL(dir string) string { return "postgres:///postgres?port=5432&user=postgres&host=" + dir }

// shortTempDir returns a directory whose path is short enough for a socket.
func shortTempDir(t testing.TB) string {
	dir, err := os.MkdirTemp("/tmp", "pooler") //nolint:usetesting // the path of t.TempDir is too long
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// pgpool starts Pgpool-II in front of a primary and its standbys, and returns its URL. It has its default settings,
// except that it listens only on Unix sockets and keeps its files in a temporary directory.
func pgpool(t testing.TB, servers ...*postgrestest.Server) string {
	program, err := exec.LookPath("pgpool")
	if err != nil {
		program = "/usr/sbin/pgpool"
	}
	dir := shortTempDir(t)
	config := strings.ReplaceAll(`backend_clustering_mode = 'streaming_replication'
listen_addresses = ''
pcp_listen_addresses = ''
port = 5432
socket_dir = 'DIR'
unix_socket_directories = 'DIR'
pcp_socket_dir = 'DIR'
pid_file_name = 'DIR/pid'
logdir = 'DIR'
pool_passwd = ''
sr_check_user = 'postgres'
`, "DIR", dir)
	for i, s := range servers {
		config += fmt.Sprintf("backend_hostname%[1]d = '%[2]s'\nbackend_port%[1]d = 5432\nbackend_weight%[1]d = 1\n", i, socketDir(t, s.URL()))
	}
	path := filepath.Join(dir, "pgpool.conf")
	must(t, os.WriteFile(path, []byte(config), 0o600))
	log, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	cmd := exec.Command(program, "-n", "-f", path, "-F", os.DevNull)
	cmd.Stderr, cmd.SysProcAttr = log, &syscall.SysProcAttr{Setpgid: true}
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGINT) // it removes its shared memory, but waits for a child that hangs
		kill := time.AfterFunc(10*time.Second, func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) })
		defer kill.Stop()
		_ = cmd.Wait()
		_ = log.Close()
		if t.Failed() {
			text, _ := os.ReadFile(log.Name())
			t.Logf("the log of Pgpool-II ends with:\n%s", text[max(len(text)-3000, 0):])
		}
	})
	eventually(t, "Pgpool-II to start", func() bool {
		conn, err := pgx.Connect(t.Context(), socketURL(dir))
		return err == nil && conn.Close(t.Context()) == nil
	})
	return socketURL(dir)
}

// A messageFilter gets each message of one client, and returns the bytes that the server gets now.
type messageFilter func(message []byte) []byte

// holdUntilSync keeps the messages of the extended protocol back until Sync, as PgCat does. A query passes them.
func holdUntilSync() messageFilter {
	var held []byte
	return func(message []byte) (out []byte) {
		switch message[0] {
		case 'P', 'B', 'D', 'E', 'C':
			held = append(held, message...)
		case 'S':
			out, held = append(held, message...), nil
		case 'F': // PgCat ignores it
		default:
			out = message
		}
		return out
	}
}

// holdQueriesToo is holdUntilSync for a pooler that keeps the order of messages.
func holdQueriesToo() messageFilter {
	var held []byte
	return func(message []byte) (out []byte) {
		held = append(held, message...)
		if held[0] != 'P' || message[0] == 'S' {
			out, held = held, nil
		}
		return out
	}
}

// dropping returns filters that ignore one type of message.
func dropping(kind byte) func() messageFilter {
	return func() messageFilter {
		return func(message []byte) []byte {
			if message[0] == kind {
				return nil
			}
			return message
		}
	}
}

// proxy returns the URL of a proxy for a server. It passes on all that the server sends, including its process ID.
func proxy(t testing.TB, url string, newFilter func() messageFilter) string {
	dir, target := shortTempDir(t), filepath.Join(socketDir(t, url), ".s.PGSQL.5432")
	listener, err := net.Listen("unix", filepath.Join(dir, ".s.PGSQL.5432"))
	must(t, err)
	var running sync.WaitGroup
	t.Cleanup(func() {
		_ = listener.Close()
		running.Wait()
	})
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("unix", target)
			if err != nil {
				_ = client.Close()
				continue
			}
			running.Go(func() {
				defer client.Close()
				_, _ = io.Copy(client, server)
			})
			running.Go(func() {
				defer server.Close()
				forward(client, server, newFilter())
			})
		}
	})
	return socketURL(dir)
}

func forward(client io.Reader, server io.Writer, filter messageFilter) {
	startup, err := readMessage(client, 0)
	if err == nil {
		_, err = server.Write(startup)
	}
	for err == nil {
		var message []byte
		if message, err = readMessage(client, 1); err == nil {
			_, err = server.Write(filter(message))
		}
	}
}

// readMessage reads a message whose length follows typeBytes bytes.
func readMessage(r io.Reader, typeBytes int) ([]byte, error) {
	header := make([]byte, typeBytes+4)
	if _, err := io.ReadFull(r, header); err != nil {
		return nil, err
	}
	body := make([]byte, binary.BigEndian.Uint32(header[typeBytes:])-4)
	_, err := io.ReadFull(r, body)
	return append(header, body...), err
}

// poolers start one each in front of a server, and return its URL.
var poolers = map[string]func(testing.TB, *postgrestest.Server) string{
	"Pgpool-II":                func(t testing.TB, s *postgrestest.Server) string { return pgpool(t, s) },
	"Pgpool-II with a standby": func(t testing.TB, s *postgrestest.Server) string { return pgpool(t, s, s.Standby(t)) },
	"PgBouncer by statement":   func(t testing.TB, s *postgrestest.Server) string { return s.PgBouncer(t, "statement") },
	"holds until Sync":         func(t testing.TB, s *postgrestest.Server) string { return proxy(t, s.URL(), holdUntilSync) },
	"holds queries too":        func(t testing.TB, s *postgrestest.Server) string { return proxy(t, s.URL(), holdQueriesToo) },
	"ignores FunctionCall":     func(t testing.TB, s *postgrestest.Server) string { return proxy(t, s.URL(), dropping('F')) },
}

func TestEveryFormOfRequestPassesEveryPooler(t *testing.T) {
	for name, start := range poolers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := pgtest.New(t)
			admin := session(t, Config{URL: server.URL(), Schema: "troupe"})
			url := start(t, server)
			ctx, cancel := context.WithTimeout(t.Context(), patientTimeout)
			defer cancel()
			s, err := Open(ctx, Config{URL: url})
			must(t, err)
			defer s.Close()
			must(t, s.Claim(ctx, owner))
			calls := secretCalls(ctx, s)
			callAll := func() {
				for name, call := range calls {
					for range 4 { // a repeated commit takes the cheapest form
						if err := call(); err != nil {
							t.Fatalf("%s: %v", name, err)
						}
					}
				}
			}
			callAll()

			execute(t, admin, `ALTER TABLE state ADD CONSTRAINT refuses CHECK (false) NOT VALID`)
			if _, err := s.Put(ctx, owner, "refused", 0, nil); !hasCode(err, "23514") {
				t.Errorf("Put = %v, want the violation of the constraint", err)
			}
			eventually(t, "the failed transaction to end", func() bool {
				return scalar[bool](t, admin, `SELECT NOT EXISTS (SELECT FROM pg_stat_activity WHERE state LIKE 'idle in transaction%')`)
			})
			execute(t, admin, `ALTER TABLE state DROP CONSTRAINT refuses`)
			callAll()
		})
	}
}

func TestStoreBehindPgpool(t *testing.T) {
	pgtest.Require(t, errShared)
	url := pgpool(t, shared)
	storetest.Run(t, func(t testing.TB) storetest.Harness {
		c := fresh(t)
		w := &watch{t: t, config: c}
		w.install()
		c.URL = url
		return storetest.Harness{Open: func(t testing.TB) store.Store { return connect(t, c) }, Tick: w.set}
	})
}

func TestOpenRefusesAPoolerThatLosesPortals(t *testing.T) {
	pgtest.Require(t, errShared)
	for name, url := range map[string]string{
		"it ignores Bind":                          proxy(t, shared.URL(), dropping('B')),
		"it holds Bind and allows no transactions": proxy(t, shared.PgBouncer(t, "statement"), holdUntilSync),
	} {
		ctx, cancel := context.WithTimeout(t.Context(), patientTimeout)
		s, err := Open(ctx, Config{URL: url, Schema: fresh(t).Schema, Timeout: 2 * time.Second})
		if err == nil {
			must(t, s.Close())
		}
		if err == nil || !strings.Contains(err.Error(), "pooler") || ctx.Err() != nil {
			t.Errorf("%s: Open = %v, want a refusal that names the pooler", name, err)
		}
		cancel()
	}
}

func TestMigrateBuildsAnIndexBehindEveryPooler(t *testing.T) {
	for name, start := range poolers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := pgtest.New(t)
			must(t, Migrate(t.Context(), Config{URL: server.URL()}))
			admin, index := session(t, Config{URL: server.URL(), Schema: "troupe"}), indexesOf(steps())[0].name
			migrate := func(t *testing.T, url string) error {
				execute(t, admin, `DROP INDEX IF EXISTS `+index)
				ctx, cancel := context.WithTimeout(t.Context(), patientTimeout)
				defer cancel()
				err := Migrate(ctx, Config{URL: url})
				if err == nil && !scalar[bool](t, admin, `SELECT indisvalid FROM pg_index WHERE indexrelid = '`+index+`'::regclass`) {
					t.Error("the index is not valid")
				}
				return err
			}
			t.Run("without a timeout", func(t *testing.T) { must(t, migrate(t, start(t, server))) })
			t.Run("with a timeout", func(t *testing.T) {
				execute(t, admin, `ALTER ROLE postgres SET statement_timeout = '1h'`)
				err := migrate(t, start(t, server))
				if !strings.HasPrefix(name, "holds") {
					must(t, err)
				} else if err == nil || !strings.Contains(err.Error(), "reaches the server directly") {
					t.Errorf("Migrate = %v, want the advice to connect directly", err)
				}
			})
		})
	}
}

// busyFromFirstProbe returns filters that pass nothing on for some time, once a client has sent its first probe.
func busyFromFirstProbe(d time.Duration) func() messageFilter {
	var until atomic.Pointer[time.Time]
	return func() messageFilter {
		return func(message []byte) []byte {
			if bytes.Contains(message, []byte("troupe_probe")) {
				until.CompareAndSwap(nil, new(time.Now().Add(d)))
			}
			if end := until.Load(); end != nil {
				time.Sleep(time.Until(*end))
			}
			return message
		}
	}
}

// slowToAnswer returns filters that delay each request.
func slowToAnswer(d time.Duration) func() messageFilter {
	return func() messageFilter {
		return func(message []byte) []byte {
			if kind := message[0]; kind == 'S' || kind == 'Q' || kind == 'F' {
				time.Sleep(d)
			}
			return message
		}
	}
}

func TestASlowPoolerIsNotMistakenForAnotherKind(t *testing.T) {
	pgtest.Require(t, errShared)
	for name, url := range map[string]string{
		"busy during one probe":             proxy(t, shared.URL(), busyFromFirstProbe(probeTimeout+100*time.Millisecond)),
		"busy during several probes":        proxy(t, shared.URL(), busyFromFirstProbe(4*probeTimeout+time.Second)),
		"busy, and allows no transactions":  proxy(t, shared.PgBouncer(t, "statement"), busyFromFirstProbe(probeTimeout+time.Second)),
		"slower than a probe at every time": proxy(t, shared.URL(), slowToAnswer(probeTimeout+100*time.Millisecond)),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), 2*patientTimeout)
			defer cancel()
			s, err := newStore(ctx, Config{URL: url, Timeout: patientTimeout})
			must(t, err)
			defer s.Close()
			if s.data.framing != withoutSync {
				t.Error("the store has chosen transaction blocks")
			}
		})
	}
}

func TestAProbeOutlastsPgBouncersQueueTimeout(t *testing.T) {
	t.Parallel()
	server := pgtest.New(t)
	url := server.PgBouncer(t, "transaction", "default_pool_size = 1", "query_wait_timeout = 1")
	ctx, cancel := context.WithTimeout(t.Context(), patientTimeout)
	defer cancel()
	s, err := newStore(ctx, Config{URL: url})
	must(t, err)
	defer s.Close()
	other, err := pgconn.Connect(ctx, url)
	must(t, err)
	defer other.Close(ctx)
	must(t, other.Exec(ctx, `BEGIN`).Close()) // takes the only server connection

	var failures []error
	refusal, err := s.control.probe(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		err := s.control.checkTransparency(ctx, conn)
		if err != nil {
			failures = append(failures, err)
			must(t, other.Exec(t.Context(), `COMMIT`).Close())
		}
		return err
	})
	if refusal != nil || err != nil || len(failures) == 0 {
		t.Errorf("probe = %v, %v after the failures %v, want success after a failure", refusal, err, failures)
	}
}
