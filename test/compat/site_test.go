//go:build acceptance

package compat

import (
	"archive/zip"
	"context"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/ncruces/go-sqlite3/driver"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
)

// The versions whose programs .ci/programs builds.
const (
	current  = "current"
	previous = "previous"
)

// The files of a recording, beside those that its program has written.
const (
	sqliteFile = "store.db"
	dumpFile   = "dump" // the statements that restore PostgreSQL or Cassandra
	outputFile = "output"
)

// program returns the path of a program that was built with a version.
func program(t *testing.T, version, name string) string {
	t.Helper()
	dir := os.Getenv("ACCEPTANCE_PROGRAMS")
	if dir == "" {
		t.Fatal("ACCEPTANCE_PROGRAMS is not set: run .ci/acceptance")
	}
	return filepath.Join(dir, version, name)
}

// A backend is a kind of store.
type backend struct {
	kind    string
	address string // of Cassandra
}

var (
	onSQLite   = backend{kind: "sqlite"}
	onPostgres = backend{kind: "postgres"}

	keyspaces atomic.Int32
)

func inParallel(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		test(t)
	})
}

func onSQL(t *testing.T, test func(*testing.T, backend)) {
	for _, b := range []backend{onSQLite, onPostgres} {
		inParallel(t, b.kind, func(t *testing.T) { test(t, b) })
	}
}

// A site is a database and a working directory, in which versions of one program of testdata run.
type site struct {
	backend
	t                 *testing.T
	program, dir, url string
	keyspace          string
}

// newSite returns a site with an empty database.
func (b backend) newSite(t *testing.T, program string) site {
	t.Helper()
	s := site{backend: b, t: t, program: program, dir: t.TempDir()}
	switch b {
	case onSQLite:
		s.url = s.path(sqliteFile)
	case onPostgres:
		s.url = pgtest.New(t).URL()
	default:
		s.keyspace = fmt.Sprint("site", keyspaces.Add(1))
		s.url = "cassandra://" + b.address + "/" + s.keyspace + "?replication=1"
	}
	return s
}

// restore returns a site with the data of a recording. Idempotency keys have as long left as they had then.
func (b backend) restore(t *testing.T, name string) site {
	t.Helper()
	archive, err := zip.OpenReader(recordingFile(name, b.kind))
	check(t, err)
	defer archive.Close()
	recorded, err := time.Parse(time.RFC3339, archive.Comment)
	check(t, err)
	s, age := b.newSite(t, recordings[name].program), time.Since(recorded).Microseconds()
	check(t, os.CopyFS(s.dir, archive))
	renewKeys := `UPDATE journal_results SET expires = expires + %d`
	switch b {
	case onSQLite:
	case onPostgres:
		s.execute(s.read(dumpFile))
		renewKeys = `UPDATE troupe.journal_results SET expires = expires + interval '%d microseconds'`
	default:
		restoreKeyspace(s)
		return s
	}
	if hasJournal := !strings.HasPrefix(name, "0.1.0/"); hasJournal {
		s.execute(fmt.Sprintf(renewKeys, age))
	}
	return s
}

func (s site) path(name string) string { return filepath.Join(s.dir, name) }

func (s site) read(name string) string {
	s.t.Helper()
	data, err := os.ReadFile(s.path(name))
	check(s.t, err)
	return string(data)
}

// execute runs statements on SQLite or PostgreSQL.
func (s site) execute(statements string) {
	s.t.Helper()
	db, err := sql.Open(map[backend]string{onSQLite: "sqlite3", onPostgres: "pgx"}[s.backend], s.url)
	check(s.t, err)
	defer db.Close()
	_, err = db.ExecContext(s.t.Context(), statements)
	check(s.t, err)
}

func (s site) command(ctx context.Context, version, flags string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program(s.t, version, s.program), append(strings.Fields(flags), "-store", s.url)...)
	cmd.Dir = s.dir
	return cmd
}

// run runs the program to its successful end, and returns its standard output.
func (s site) run(version, flags string) string {
	s.t.Helper()
	var log strings.Builder
	cmd := s.command(s.t.Context(), version, flags)
	cmd.Stderr = &log
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("%s %s %s: %v\n%s", version, s.program, flags, err, &log)
	}
	return string(out)
}

func (s site) wantRefusal(version, flags, want string) {
	s.t.Helper()
	out, err := s.command(s.t.Context(), version, flags).CombinedOutput()
	if err == nil || !strings.Contains(string(out), want) {
		s.t.Fatalf("%s %s %s: %v, want %q\n%s", version, s.program, flags, err, want, out)
	}
}
