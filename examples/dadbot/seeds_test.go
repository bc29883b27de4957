package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSeedsInAConfigFile(t *testing.T) {
	for _, tt := range []struct{ yaml, seeds, problem string }{
		{yaml: "a:1,b:2", seeds: "a:1 b:2"},
		{yaml: "a:1, b:2", seeds: "a:1 b:2"},
		{yaml: `[a:1, "[::1]:2"]`, seeds: "a:1 [::1]:2"},
		{yaml: "\n    - b:2 # first\n    - a:1", seeds: "b:2 a:1"},
		{yaml: "[]"},
		{yaml: "\n    - a:1\n    -", problem: ":4: seeds: item 2"},
		{yaml: "\n    - a: 1", problem: ":3: seeds: item 1"},
		{yaml: "[a:1, b]", problem: `has "b": use host:port`},
	} {
		path := filepath.Join(t.TempDir(), "node.yaml")
		if err := os.WriteFile(path, []byte("cluster:\n  seeds: "+tt.yaml+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		o, err := parseNode([]string{"1", "-config", path}, t.Output())
		if (err != nil) != (tt.problem != "") || err != nil && !strings.Contains(err.Error(), tt.problem) {
			t.Errorf("seeds: %s: error %v; want %q", tt.yaml, err, tt.problem)
		}
		if got := strings.Join(o.house.Cluster.Seeds, " "); got != tt.seeds {
			t.Errorf("seeds: %s: got %q; want %q", tt.yaml, got, tt.seeds)
		}
	}
}
