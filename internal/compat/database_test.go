//go:build acceptance

package compat

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

// The release writes a database and this version continues with it: balances and remembered
// entities are kept, and fencing tokens keep increasing.
func TestAcceptanceReleasedDatabases(t *testing.T) {
	dir := os.Getenv("TROUPE_RELEASED")
	if dir == "" {
		t.Fatal("TROUPE_RELEASED is not set: run `make acceptance`")
	}
	released, current := filepath.Join(dir, "bank"), filepath.Join(t.TempDir(), "bank")
	if out, err := exec.Command("go", "build", "-o", current, "./testdata/bank").CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	for _, driver := range []string{"sqlite", "postgres"} {
		for _, tt := range []struct{ name, before, after string }{
			{"coordinator", "", ""},
			{"ring", "-ring", "-ring"},
			{"coordinator to ring", "", "-ring"},
			{"remembered", "-remember", "-remember -recover"},
		} {
			t.Run(driver+"/"+tt.name, func(t *testing.T) {
				t.Parallel()
				db := filepath.Join(t.TempDir(), "bank.db")
				if driver == "postgres" {
					db = postgrestest.New(t).URL()
				}
				before := runBank(t, released, db, tt.before, 1)
				if after := runBank(t, current, db, tt.after, 2); after <= before {
					t.Errorf("fencing token %d follows %d; want a higher one", after, before)
				}
			})
		}
	}
}

// runBank runs testdata/bank, checks that each account has received the given number of deposits,
// and returns the fencing token.
func runBank(t *testing.T, binary, db, flags string, deposits int) (token uint64) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), binary, append(strings.Fields(flags), "-store", db)...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	check(t, err)
	_, err = fmt.Sscanf(string(out), "token %d", &token)
	check(t, err)
	for n := 1; n <= 50; n++ {
		if want := fmt.Sprintf("account-%d %d\n", n, n*deposits); !strings.Contains(string(out), want) {
			t.Fatalf("%s did not print %q:\n%s", binary, want, out)
		}
	}
	return token
}
