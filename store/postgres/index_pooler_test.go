//go:build full || acceptance

package postgres

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
)

// The pooler has one server connection, so the next client gets the one of the build if that is kept.
func TestBuildLeavesNothingForThePoolersNextClient(t *testing.T) {
	t.Parallel()
	server := pgtest.New(t)
	direct := Config{URL: server.URL(), Schema: "public"}
	backup, observer := session(t, direct), session(t, direct)
	execute(t, observer, `ALTER ROLE postgres SET statement_timeout = '1h'`)
	const building = ` FROM pg_stat_activity WHERE wait_event = 'virtualxid'`
	for _, mode := range []string{"transaction", "statement"} {
		for _, end := range []string{"finished", "killed", "stopped", "failed"} {
			t.Run(mode+"/"+end, func(t *testing.T) {
				url := server.PgBouncer(t, mode, "default_pool_size = 1")
				table := mode + "_" + end
				execute(t, backup, `CREATE TABLE `+table+` (n int)`, holdSnapshot)
				builder, err := pgconn.Connect(t.Context(), url)
				must(t, err)
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				ended := make(chan error, 1)
				go func() { ended <- withoutTimeouts(ctx, builder, `CREATE INDEX CONCURRENTLY ON `+table+` (n)`) }()
				eventually(t, "the build to wait", func() bool { return scalar[int](t, observer, `SELECT count(*)`+building) == 1 })

				next, err := pgconn.Connect(t.Context(), url)
				must(t, err)
				reply := next.Exec(t.Context(), `SHOW statement_timeout`)
				switch end {
				case "finished":
					execute(t, backup, `COMMIT`)
				case "killed":
					must(t, builder.Conn().Close())
				case "stopped":
					stop()
				case "failed":
					execute(t, observer, `SELECT pg_cancel_backend(pid)`+building)
				}
				err = <-ended
				if (err == nil) != (end == "finished") {
					t.Errorf("the build ended with %v", err)
				}
				execute(t, backup, `COMMIT`)

				results, err := reply.ReadAll()
				must(t, err)
				if rows := results[0].Rows; len(rows) != 1 || string(rows[0][0]) != "1h" {
					t.Errorf("the next client read %+v, want the role's timeout", results[0])
				}
				must(t, next.Close(t.Context()))
				must(t, builder.Close(t.Context()))
				eventually(t, "the server to end the build", func() bool {
					return scalar[int](t, observer, `SELECT count(*) FROM pg_stat_progress_create_index`) == 0
				})
			})
		}
	}
}
