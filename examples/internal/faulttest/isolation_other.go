//go:build unix && !linux

package faulttest

import (
	"os/exec"
	"testing"
)

func isolate(t *testing.T, _, _, _ string) func(*exec.Cmd) {
	t.Fatal("network namespaces need Linux")
	return nil
}

// OpenBridges does nothing, since only Linux can isolate a node.
func OpenBridges() error { return nil }
