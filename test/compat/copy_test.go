//go:build acceptance

package compat

import (
	"database/sql"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	_ "github.com/ncruces/go-sqlite3/driver"

	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

// Each release writes an SQLite file. It refuses an unfinished copy of that, and this version goes on
// with the finished one.
func TestAcceptanceCopyOfReleasedFiles(t *testing.T) {
	t.Parallel()
	troupe := filepath.Join(t.TempDir(), "troupe")
	if out, err := exec.Command("go", "build", "-o", troupe, "../../cmd/troupe").CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	for _, name := range []string{"bank", "ledger", "trips", "rollback"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			released, current := programs(t, name)
			dir, url := t.TempDir(), postgrestest.New(t).URL()
			file := filepath.Join(dir, "store.db")
			var appTables []string
			run := func(program, db string, generation int) ([]byte, error) {
				flags := map[string][]string{"trips": {"-effects", filepath.Join(dir, "effects")}, "rollback": {"-dir", dir}}[name]
				if name != "bank" {
					flags = append(flags, "-generation", fmt.Sprint(generation))
				}
				return exec.CommandContext(t.Context(), program, slices.Concat(flags, appTables, []string{"-store", db})...).CombinedOutput()
			}
			if out, err := run(released, file, 1); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			copyIt := func() string {
				out, _ := exec.CommandContext(t.Context(), troupe, "copy", "sqlite:"+file, url).CombinedOutput() // the text has the outcome
				return string(out)
			}
			executeInFile(t, file, `PRAGMA foreign_keys = off; INSERT INTO locks VALUES (-1, 'broken', 0, 0, 0)`)
			eventually(t, "copy table locks", func() string { // the registration of a crashed node must expire
				out := copyIt()
				if strings.Contains(out, "copy table locks") {
					return "copy table locks"
				}
				return out
			})
			refusal := map[bool]string{true: `"migrations" already exists`, false: "was interrupted"}[name == "bank"] // 0.1.0 runs goose
			if out, err := run(released, url, 3); err == nil || !strings.Contains(string(out), refusal) {
				t.Fatalf("the release on an unfinished copy: %v\n%s", err, out)
			}
			executeInFile(t, file, `DELETE FROM locks WHERE ring = -1`)
			if out := copyIt(); !strings.Contains(out, "copied and verified") {
				t.Fatal(out)
			}
			switch name {
			case "bank":
				runBank(t, current, url, "", 2)
				return
			case "rollback":
				appTables = []string{"-tables-in-file"}
			}
			if out, err := run(current, url, 2); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
		})
	}
}

func executeInFile(t *testing.T, file, statements string) {
	t.Helper()
	db, err := sql.Open("sqlite3", file)
	check(t, err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), statements)
	check(t, err)
}
