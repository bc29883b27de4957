//go:build full || acceptance

package e2e

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/hex"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/outbox"
	"github.com/troupe-go/troupe/outbox/pgxoutbox"
	"github.com/troupe-go/troupe/sqlstep"
	"github.com/troupe-go/troupe/sqlstep/pgxstep"
	_ "github.com/troupe-go/troupe/store/postgres"
	_ "github.com/troupe-go/troupe/store/sqlite"
	"github.com/troupe-go/troupe/workflow"
)

// A service is a node of package app whose store shares the application's database.
type service struct {
	db    *database
	relay *outbox.Relay
	runs  *workflow.Runs[string, string]
}

func serve(t testing.TB, store string, w *workflow.Workflow[string, string]) (s service) {
	const brisk = 20 * time.Millisecond
	config := app.Config{Database: must(app.ParseDatabase(store)), Node: troupe.Config{
		Name: "test", Log: slog.Default(), Times: troupe.Times{InitialDelay: brisk, Gossip: brisk, LeaderActions: brisk},
	}}
	started, ended := make(chan struct{}), make(chan error)
	go func() {
		ended <- app.Run(t.Context(), config, func(ctx context.Context, n *app.Node) (http.Handler, error) {
			db := must(n.SQL())
			must(db.ExecContext(ctx, `CREATE TABLE effects (name text)`))
			check(sqlstep.Join(ctx, n.Node, db))
			s = service{&database{DB: db}, must(outbox.Join(ctx, n.Node, db, n.Sharding)), must(w.Join(n.Node, entity.Sharding{Shards: 2}))}
			close(started)
			return nil, nil
		})
	}()
	select {
	case <-started:
	case err := <-ended:
		t.Fatal(err)
	}
	t.Cleanup(func() { check(<-ended) })
	return s
}

func newPostgresURL(t testing.TB) string {
	name := "d" + strings.ToLower(rand.Text())
	must(open(t, true).Exec(`CREATE DATABASE ` + name))
	u := must(url.Parse(server.URL()))
	u.Path = "/" + name
	return u.String()
}

func TestStepStartsARunInTheStoresSQLiteFile(t *testing.T) {
	t.Parallel()
	var w *workflow.Workflow[string, string]
	w = workflow.New("w", func(c workflow.Ctx, next string) (string, error) {
		return sqlstep.Do(c, "insert", func(ctx context.Context, tx *sql.Tx) (string, error) {
			if next != "" {
				check(outbox.Start(ctx, tx, w, next, ""))
			}
			return insert(ctx, tx)
		})
	})
	s := serve(t, "sqlite:"+filepath.Join(t.TempDir(), "app.db"), w)
	check(s.runs.Start(t.Context(), "a", "b"))
	equal(t, "first run", must(s.runs.Result(t.Context(), "a")), "secret 1")
	check(s.relay.Flush(t.Context()))
	equal(t, "second run", must(s.runs.Result(t.Context(), "b")), "secret 2")
}

func TestDeletedRunLeavesNoTextInADump(t *testing.T) {
	t.Parallel()
	const text = "words of a tenant"
	w := workflow.New("w", func(w workflow.Ctx, input string) (string, error) {
		return pgxstep.Do(w, "echo", func(ctx context.Context, tx pgx.Tx) (echo string, err error) {
			err = tx.QueryRow(ctx, `SELECT $1::text`, input).Scan(&echo)
			return echo, err
		})
	})
	ctx, store := t.Context(), newPostgresURL(t)
	dumped := func() bool {
		dump := string(must(exec.CommandContext(ctx, "pg_dump", "--data-only", store).Output()))
		return strings.Contains(dump, text) || strings.Contains(dump, hex.EncodeToString([]byte(text)))
	}
	s, conn := serve(t, store, w), must(pgx.Connect(ctx, store))
	check(pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error { return outbox.Start(ctx, pgxoutbox.Tx(tx), w, "a", text) }))
	check(conn.Close(ctx))
	check(s.relay.Flush(ctx))
	equal(t, "result", must(s.runs.Result(ctx, "a")), text)
	equal(t, "in the dump before the deletion", dumped(), true)
	check(s.runs.Delete(ctx, "a"))
	for deadline := time.Now().Add(2 * time.Minute); s.db.count(unerased) > 0 && time.Now().Before(deadline); {
		time.Sleep(50 * time.Millisecond)
	}
	equal(t, "in the dump", dumped(), false)
}

// BenchmarkStartOnPostgres measures the time from a transaction to its run's function. Each begins just after
// a poll, which is the worst case for an idle relay.
func BenchmarkStartOnPostgres(b *testing.B) {
	began := make(chan struct{})
	w := workflow.New("w", func(workflow.Ctx, string) (string, error) {
		began <- struct{}{}
		return "", nil
	})
	s := serve(b, newPostgresURL(b), w)
	start := func(id int) {
		s.db.commit(func(tx *sql.Tx) { check(outbox.Start(b.Context(), tx, w, fmt.Sprint(id), "")) })
		<-began
	}
	start(0)
	for id := 1; b.Loop(); id++ {
		start(id)
	}
}
