//go:build full || acceptance

package e2e

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/sqlstep"
	"github.com/troupe-go/troupe/workflow"
)

// A failed flush would fail a step that has committed, and a repeat would void its chunks.
func TestAStepCannotWriteToAStream(t *testing.T) {
	db, err := sql.Open("sqlite3", ":memory:")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	db.SetMaxOpenConns(1)
	sandbox, lines := entity.NewStrictSandbox(), entity.NewStream[string]("lines")
	defer sandbox.Close()
	runs, err := workflow.New("order", func(w workflow.Ctx, _ int) (int, error) {
		return sqlstep.Do(w, "insert", func(ctx context.Context, _ *sql.Tx) (int, error) { return 0, lines.Write(ctx, "a") })
	}).In(sandbox)
	err = errors.Join(err, sqlstep.Join(t.Context(), sandbox, db), lines.In(sandbox), runs.Start(t.Context(), "a", 0))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := runs.Result(t.Context(), "a"); !strings.Contains(fmt.Sprint(err), "Write needs the context") {
		t.Errorf("got %v, want a refusal", err)
	}
}
