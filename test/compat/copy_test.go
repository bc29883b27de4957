//go:build acceptance

package compat

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
)

// The SQLite file of each release is copied to PostgreSQL. The previous release refuses an unfinished copy, and this
// version goes on with the finished one.
func TestAcceptanceCopyOfReleasedFiles(t *testing.T) {
	t.Parallel()
	inParallel(t, "0.1.0", func(t *testing.T) { depositAgain(copyRecording(t, "0.1.0/coordinator"), "") })
	for release, flags := range map[string]string{"0.2.0": "", "0.3.0": "", "0.4.0": "-tables-in-file", "0.5.0": "-tables-in-file", "0.6.0": "-tables-in-file", "0.7.0": "-tables-in-file", "0.8.0": "-tables-in-file", "0.9.0": "-tables-in-file", "0.10.0": "-tables-in-file", "0.11.0": "-tables-in-file", "0.12.0": "-tables-in-file", "0.13.0": "-tables-in-file"} {
		inParallel(t, release, func(t *testing.T) { copyRecording(t, release+"/first").run(current, "-generation 2 "+flags) })
	}
}

func copyRecording(t *testing.T, name string) site {
	from := onSQLite.restore(t, name)
	to := from
	to.backend, to.url = onPostgres, pgtest.New(t).URL()
	wantCopy := func(want string) {
		out, err := exec.CommandContext(t.Context(), program(t, current, "troupe"), "copy", "sqlite:"+from.url, to.url).CombinedOutput()
		if !strings.Contains(string(out), want) {
			t.Fatalf("troupe copy: %v, want %q\n%s", err, want, out)
		}
	}
	from.execute(`PRAGMA foreign_keys = off; INSERT INTO locks VALUES (-1, 'broken', 0, 0, 0)`)
	wantCopy("copy table locks")
	early := to
	early.program = "ledger"
	early.wantRefusal(previous, "", "was interrupted")
	from.execute(`DELETE FROM locks WHERE ring = -1`)
	wantCopy("copied and verified")
	return to
}
