//go:build acceptance

package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A younger node coordinates a type that the oldest lacks. Then a node of the previous release joins, with or without the
// type, and later leaves. No entity runs twice, and the type works throughout.
func TestAcceptanceReleasedNodeReturnsAfterATypeWasAdded(t *testing.T) {
	t.Parallel()
	for _, returning := range []string{"without", "with"} {
		t.Run(returning, func(t *testing.T) {
			t.Parallel()
			dir, members := t.TempDir(), 0
			join := func(version, types string) *permitsNode {
				n := startPermitsNode(t, version, dir, "-owners", types)
				members++
				n.do("members", members)
				return n
			}
			oldest, coordinator, host := join(current, "without"), join(current, "with"), join(current, "with")
			coordinator.do("call", 4) // leaves some shards unallocated
			host.do("call", 4)

			old := join(previous, returning)
			coordinator.do("members", members)
			for _, n := range []*permitsNode{old, coordinator, host} {
				n.do("call", 16)
			}
			old.stop(false)

			coordinator.do("call", 32)
			host.do("call", 32)
			coordinator.stop(false)
			host.do("call", 32)
			host.stop(false)
			oldest.stop(false)
			checkSingleOwners(t, filepath.Join(dir, "effects"), 2*32)
		})
	}
}

func checkSingleOwners(t *testing.T, file string, entities int) {
	data, err := os.ReadFile(file)
	check(t, err)
	running := map[string]int{}
	for line := range strings.Lines(string(data)) {
		var id string
		var change int
		_, err := fmt.Sscan(line, &id, &change)
		check(t, err)
		running[id] += change
		if running[id] > 1 {
			t.Errorf("a second owner has started: %s", line)
		}
	}
	if len(running) != entities {
		t.Errorf("%d entities have run, want %d", len(running), entities)
	}
}
