//go:build full || acceptance

package postgres_test

import (
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store/postgres"
)

func TestOldestTransactionIsNamed(t *testing.T) {
	t.Parallel()
	ctx, url := t.Context(), pgtest.New(t).URL()
	db, err := postgres.Open(ctx, postgres.Config{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	backup, err := pgx.Connect(ctx, url+"&application_name=backup")
	if err != nil {
		t.Fatal(err)
	}
	defer backup.Close(ctx)
	began := time.Now()
	for _, step := range []struct {
		statement string
		open      bool
	}{{`BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1`, true}, {`COMMIT`, false}} {
		if _, err := backup.Exec(ctx, step.statement); err != nil {
			t.Fatal(err)
		}
		oldest, err := db.OldestTransaction(ctx)
		if named := strings.Contains(oldest.Name, "'backup'"); err != nil || named != step.open || named && oldest.Began.Before(began.Add(-time.Second)) {
			t.Errorf("after %s: got %+v, %v", step.statement, oldest, err)
		}
	}
}
