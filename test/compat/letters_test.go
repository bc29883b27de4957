//go:build acceptance

package compat

import (
	"bufio"
	"fmt"
	"testing"
)

// Release 0.5.0 handles messages that have waited, retries a run whose callee has panicked, and cancels a reminder that is a
// dead letter. This version then retries the dead letters of both.
func TestAcceptanceFailingMessagesAcrossReleases(t *testing.T) {
	t.Parallel()
	onSQL(t, resolveFailingMessages)
}

func resolveFailingMessages(t *testing.T, b backend) {
	s := b.newSite(t, "rollback")
	for i, version := range []string{previous, current, previous, current} {
		s.run(version, fmt.Sprint("-letters -generation ", i+1))
	}
}

func TestAcceptanceKeysAreNotChosenOnThePrevious(t *testing.T) {
	t.Parallel()
	s := onSQLite.newSite(t, "rollback")
	old := s.command(t.Context(), previous, "-letters -generation 5")
	old.Stderr = t.Output()
	out, err := old.StdoutPipe()
	check(t, err)
	check(t, old.Start())
	_, err = bufio.NewReader(out).ReadString('\n')
	check(t, err)
	s.run(current, "-letters -generation 6")
	check(t, old.Wait())
}
