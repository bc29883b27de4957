package main

import (
	"strings"
	"testing"
)

func TestMigratePrintsAllTables(t *testing.T) {
	for args, want := range map[string]int{
		"--print --schema billing": 0, "--print postgres:///app?troupe.schema=billing": 0, "--print sqlite:a.db": exitUsage, "--schema billing": exitUsage,
	} {
		var out strings.Builder
		code := run(t.Context(), nil, strings.Fields("migrate "+args), nil, &out, &out)
		if code != want {
			t.Fatalf("%s: exit code %d, want %d\n%.300s", args, code, want, &out)
		}
		for _, name := range []string{"'billing'", "journal_events", "troupe_outbox", "troupe_steps", "troupe_offsets"} {
			if code == 0 && !strings.Contains(out.String(), name) {
				t.Errorf("%s: the SQL lacks %s", args, name)
			}
		}
	}
}
