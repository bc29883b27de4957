//go:build acceptance

package compat

import (
	"fmt"
	"testing"
)

// Release 0.5.0 has left the dead letter of a reminder, and this version adds failing messages. The previous release
// handles those that have waited, retries a run whose callee has panicked, and cancels a reminder that is a dead
// letter. This version then retries all dead letters.
func TestAcceptanceFailingMessagesAcrossReleases(t *testing.T) {
	t.Parallel()
	onSQL(t, resolveFailingMessages)
}

func resolveFailingMessages(t *testing.T, b backend) {
	s := b.restore(t, "0.5.0/letters")
	for i, version := range []string{current, previous, current} {
		s.run(version, fmt.Sprint("-letters -generation ", i+2))
	}
	for _, name := range []string{"0.6.0/letters", "0.7.0/letters", "0.8.0/letters", "0.9.0/letters", "0.10.0/letters", "0.11.0/letters", "0.12.0/letters", "0.13.0/letters"} { // there, that release has added the failing messages
		s = b.restore(t, name)
		s.run(current, "-letters -generation 3")
		s.run(current, "-letters -generation 4")
	}
}

// Each version finishes the open tasks of Task.Start that the other has left.
func TestAcceptanceTasksWithoutAResultMethodAcrossReleases(t *testing.T) {
	t.Parallel()
	onSQL(t, finishUnawaitedTasks)
}

func finishUnawaitedTasks(t *testing.T, b backend) {
	b.restore(t, "0.10.0/unawaited").run(current, "-unawaited -generation 2")
	s := b.newSite(t, "rollback")
	s.run(current, "-unawaited")
	s.run(previous, "-unawaited -generation 2")
}
