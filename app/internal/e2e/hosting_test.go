//go:build (full || acceptance) && unix

package e2e

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

// A request that never ends must leave time for the handoff. Status 0 means that the leave kept its timeouts.
func TestShortGracePeriodEndsWithAGracefulLeave(t *testing.T) {
	tier.Need(t, tier.Processes)
	t.Parallel()
	dir := t.TempDir()
	var nodes [3]*process
	var urls [3]string
	for i := range nodes {
		nodes[i] = launch(t, dir, nil, "-grace-period", "10s")
		urls[i] = nodes[i].await(`API: +(\S+)`)
		wantBody(t, request(t, http.MethodPost, urls[i]+"counters/a", "1", "Content-Type", "application/json"), fmt.Sprint(i+1))
	}
	go func() { _, _ = http.Get(urls[0] + "hang") }() // it is cut off
	nodes[0].await("hanging")
	nodes[0].signal(syscall.SIGTERM)
	nodes[0].wantExit(0)
	nodes[0].await(`5\.6s in all`)
	nodes[0].await(`were cut off.*limit=3s`)
	wantBody(t, request(t, http.MethodGet, urls[1]+"counters/a", ""), "3")
}

// requirePasswords makes a server ask every role but postgres for its password. It returns a function that runs SQL.
func requirePasswords(t *testing.T, url string) (execute func(string)) {
	admin, err := sql.Open("pgx", url)
	check(t, err)
	t.Cleanup(func() { admin.Close() })
	execute = func(statement string) {
		_, err := admin.ExecContext(t.Context(), statement)
		check(t, err)
	}
	var rules string
	check(t, admin.QueryRowContext(t.Context(), "SHOW hba_file").Scan(&rules))
	check(t, os.WriteFile(rules, []byte("local all postgres trust\nlocal all all md5\n"), 0o600))
	execute("SELECT pg_reload_conf()")
	return execute
}

func TestNewConnectionsUseTheRotatedPassword(t *testing.T) {
	url := pgtest.New(t).URL()
	execute := requirePasswords(t, url)
	as := func(user string) string {
		return strings.NewReplacer("://", "://"+user+"@", "&user=postgres", "").Replace(url)
	}
	for _, c := range []struct{ flags, before, after, rotate string }{
		{"-store " + as("a") + " -store-password-file", "one", "t w@/%o\n", "ALTER ROLE a PASSWORD 't w@/%o'"},
		{"-store-file", as("a:one"), as("b:two"), "CREATE ROLE b LOGIN PASSWORD 'two' IN ROLE a; ALTER ROLE a NOLOGIN"},
	} {
		execute("CREATE ROLE a LOGIN PASSWORD 'one'; GRANT CREATE ON DATABASE postgres TO a")
		file := filepath.Join(t.TempDir(), "secret")
		check(t, os.WriteFile(file, []byte(c.before), 0o600))
		withNode(t, append(strings.Fields(c.flags), file), func(useDatabase func() error) {
			check(t, useDatabase())
			execute(c.rotate)
			execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'a'")
			awaitResult(t, useDatabase, "SQLSTATE 28") // invalid authorization
			check(t, os.WriteFile(file+".new", []byte(c.after), 0o600))
			check(t, os.Rename(file+".new", file))
			awaitResult(t, useDatabase, "<nil>")
		})
		execute("DROP OWNED BY a CASCADE; DROP ROLE a")
	}
}

// withNode runs a node while f does. useDatabase uses the application's pool, a lease and an entity.
func withNode(t *testing.T, args []string, f func(useDatabase func() error)) {
	config, err := app.Service{}.Load(args, nil)
	check(t, err)
	config.HTTP, config.Manage, config.Node.Listen, config.Node.Log = "", "", "", slog.New(slog.DiscardHandler)
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	defer stop()
	check(t, app.Run(ctx, config, func(ctx context.Context, n *app.Node) (http.Handler, error) {
		defer stop()
		client, err := counters.Join(n.Node, n.Sharding)
		check(t, err)
		db, err := n.SQL()
		check(t, err)
		f(func() error {
			if err := db.PingContext(ctx); err != nil {
				return err
			}
			if _, err := n.Store().Holder(ctx, "any"); err != nil {
				return err
			}
			_, err := add(ctx, client, "a", 1)
			return err
		})
		return nil, nil
	}))
}

func awaitResult(t *testing.T, f func() error, want string) {
	t.Helper()
	var err error
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(50 * time.Millisecond) {
		err = f()
		if strings.Contains(fmt.Sprint(err), want) {
			return
		}
	}
	t.Fatalf("got %v, want %s", err, want)
}
