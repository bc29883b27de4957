// Package e2e tests packages sqlstep and outbox on PostgreSQL and SQLite. They share one server.
package e2e

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	sqlite "github.com/ncruces/go-sqlite3/driver"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

var (
	server    *postgrestest.Server
	errServer error
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	server, errServer = pgtest.Start()
	code := m.Run()
	if errServer == nil {
		check(server.Close())
	}
	os.Exit(code)
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func contains(t *testing.T, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("got %v, want it to contain %q", got, want)
	}
}

// A database is an application's, with the table effects. Only its pool faulty is subject to faults.
type database struct {
	*sql.DB
	faulty   *sql.DB
	postgres bool
	fault    atomic.Pointer[func(at string) error]
}

var errDown = errors.New("the connection is lost")

// inject has f called before each statement, with its text, and at "commit" and "committed".
func (d *database) inject(f func(at string) error) { d.fault.Store(&f) }

func (d *database) heal() { d.fault.Store(nil) }

func (d *database) reach(at string) error {
	if f := d.fault.Load(); f != nil {
		return (*f)(at)
	}
	return nil
}

func (d *database) count(from string) (n int) {
	check(d.QueryRow(`SELECT count(*) FROM ` + from).Scan(&n))
	return n
}

func open(t testing.TB, postgres bool) *database {
	var c driver.Connector
	setup := `PRAGMA journal_mode = wal`
	if postgres {
		pgtest.Require(t, errServer)
		config, schema := must(pgx.ParseConfig(server.URL())), "s"+rand.Text()
		config.RuntimeParams["search_path"], config.RuntimeParams["synchronous_commit"] = schema, "off"
		c, setup = stdlib.GetConnector(*config), `CREATE SCHEMA `+schema
	} else {
		c = must(new(sqlite.SQLite).OpenConnector("file:" + filepath.Join(t.TempDir(), "app.db") +
			"?_txlock=immediate&_pragma=busy_timeout(60000)&_pragma=synchronous(off)"))
	}
	d := &database{DB: sql.OpenDB(c), postgres: postgres}
	d.faulty = sql.OpenDB(faultyConnector{c, d})
	d.faulty.SetMaxOpenConns(1) // as package app does
	if postgres {
		d.faulty.SetMaxOpenConns(4)
		d.faulty.SetMaxIdleConns(4)
	}
	t.Cleanup(func() { check(errors.Join(d.Close(), d.faulty.Close())) })
	must(d.Exec(setup))
	must(d.Exec(`CREATE TABLE effects (name text)`))
	return d
}

// onBoth runs a test on each database, in simulated time. That stands still while a query runs.
func onBoth(t *testing.T, test func(*testing.T, *database)) {
	for _, name := range []string{"postgres", "sqlite"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, open(t, name == "postgres")) })
		})
	}
}

func newSandbox(t testing.TB) *entity.Sandbox {
	s := entity.NewStrictSandbox()
	t.Cleanup(s.Close)
	return s
}

func withStore(s store.Store) troupetest.Option {
	return func(_ int, c *troupe.Config) { c.Store = s }
}

type faultyConnector struct {
	driver.Connector
	of *database
}

func (c faultyConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	return faultyConn{conn, c.of}, err
}

type faultyConn struct {
	driver.Conn
	of *database
}

func (c faultyConn) Prepare(query string) (driver.Stmt, error) {
	if err := c.of.reach(query); err != nil {
		return nil, err
	}
	return c.Conn.Prepare(query)
}

func (c faultyConn) BeginTx(ctx context.Context, o driver.TxOptions) (driver.Tx, error) {
	tx, err := c.Conn.(driver.ConnBeginTx).BeginTx(ctx, o)
	return faultyTx{tx, c.of}, err
}

type faultyTx struct {
	driver.Tx
	of *database
}

func (tx faultyTx) Commit() error {
	if err := tx.of.reach("commit"); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	if err := tx.Tx.Commit(); err != nil {
		return err
	}
	return tx.of.reach("committed")
}

type user string

func (u user) CallerName() string { return string(u) }

// sealed is a codec that encrypts with a random nonce.
type sealed struct{}

var aead = must(cipher.NewGCMWithRandomNonce(must(aes.NewCipher(make([]byte, 16)))))

func (sealed) Name() string { return "sealed" }

func (sealed) Append(dst []byte, v any) ([]byte, error) {
	plain, err := wire.CBOR.Append(nil, v)
	return aead.Seal(dst, nil, plain, nil), err
}

func (sealed) Decode(data []byte, into any) error {
	plain, err := aead.Open(nil, nil, data, nil)
	if err != nil {
		return err
	}
	return wire.CBOR.Decode(plain, into)
}

// isSealed checks that a query's value is encrypted, and does not have the word "secret".
func (d *database) isSealed(t *testing.T, query string) {
	t.Helper()
	var data []byte
	check(d.QueryRow(query).Scan(&data))
	if len(data) < aead.Overhead() || strings.Contains(string(data), "secret") {
		t.Errorf("%s: got %q, want ciphertext", query, data)
	}
}
