//go:build acceptance

package compat

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// A servedNode is testdata/rollback with -serve.
type servedNode struct {
	t       *testing.T
	cmd     *exec.Cmd
	input   io.WriteCloser
	answers *bufio.Scanner
}

func serve(s site, version string) *servedNode {
	t := s.t
	t.Helper()
	cmd := s.command(t.Context(), version, "-serve")
	cmd.Stderr = t.Output()
	in, err := cmd.StdinPipe()
	check(t, err)
	out, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the context has killed it, if it has not ended
	return &servedNode{t, cmd, in, bufio.NewScanner(out)}
}

func (n *servedNode) ask(command string) string {
	_, err := fmt.Fprintln(n.input, command)
	if err != nil || !n.answers.Scan() {
		n.t.Errorf("%s: the node has ended: %v", command, err)
	}
	return n.answers.Text()
}

// await allows for a reminder's due time, and for the longest delay between two attempts.
func (n *servedNode) await(command, want string) {
	n.t.Helper()
	deadline := time.Now().Add(3 * time.Minute)
	for got := n.ask(command); got != want; got = n.ask(command) {
		if n.t.Failed() || time.Now().After(deadline) {
			n.t.Fatalf("%s: got %s, want %s", command, got, want)
		}
		time.Sleep(time.Second)
	}
	n.t.Log(want)
}

func (n *servedNode) leave() {
	n.t.Helper()
	check(n.t, n.input.Close())
	check(n.t, n.cmd.Wait())
}

// listed is the answer to "list" if so many entities have open work, and so many have only their last reminder.
func listed(open, finished int) string {
	return fmt.Sprintf("%d messages, %d reminders, %d runs, %d entities, 8 tallies, 0 dead letters", open, 2*open+finished, open, open+finished)
}

// wearLanes starts a node that leaves open work, and then handles many messages.
func wearLanes(s site, version string) *servedNode {
	n := serve(s, version)
	n.ask("leave before")
	n.ask("wear")
	return n
}

// drainRecordedLanes lists the open work of a release before and after its lanes are erased, and then finishes it.
func drainRecordedLanes(t *testing.T, b backend) {
	for _, release := range []string{"0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0", "0.10.0", "0.11.0", "0.12.0", "0.13.0"} {
		inParallel(t, release, func(t *testing.T) {
			s := b.restore(t, release+"/lanes")
			n := serve(s, current)
			n.await("list", listed(10, 0))
			n.ask("leave after")
			n.ask("wear")
			awaitErasedLanes(s, `class > ''`)
			n.await("list", listed(20, 0))
			n.ask("finish")
			n.await("list", listed(0, 20))
			n.await("count", "2000 and 60")
		})
	}
}

// upgradeAndRollBack replaces a node of the previous release, and waits until the lanes in which the pending work was
// indexed are erased. Then it crashes, and the release must find and finish all of that work. A second upgrade must
// then finish what the release has left.
func upgradeAndRollBack(t *testing.T, b backend) {
	s := b.newSite(t, "rollback")
	old := wearLanes(s, previous)
	old.await("list", listed(10, 0))
	awaitErasedLanes(s, `class = 'ready'`)
	old.leave()

	upgraded := serve(s, current)
	upgraded.ask("leave after")
	upgraded.ask("wear")
	upgraded.await("list", listed(20, 0))
	awaitErasedLanes(s, `class > ''`)
	check(t, upgraded.cmd.Process.Kill())

	back := serve(s, previous)
	back.await("list", listed(20, 0))
	back.ask("finish")
	back.await("list", listed(0, 20))
	back.await("count", "2000 and 60")

	check(t, os.Remove(s.path("effects"))) // new messages stay pending again
	back.ask("leave again")
	back.leave()
	again := serve(s, current)
	again.await("list", listed(10, 20))
	again.ask("finish")
	again.await("list", listed(0, 30))
	again.await("count", "2000 and 90")
}

// awaitErasedLanes waits until some classes have nothing left in the lanes that 0.4.0 has used first, and the ready
// class has replaced its first generation too.
func awaitErasedLanes(s site, classes string) {
	t := s.t
	t.Helper()
	const erased, firstGeneration = 1<<62 + 4, 1 << 20
	session := connect(s, s.keyspace)
	for began := time.Now(); ; time.Sleep(time.Second) {
		var left []string
		it := session.Query(`SELECT class, lane, WRITETIME(closed) FROM troupe_lanes WHERE ` + classes + ` ALLOW FILTERING`).Iter()
		class, lane, stamp := "", 0, int64(0)
		for it.Scan(&class, &lane, &stamp) {
			if lane == 0 && stamp != erased || lane == firstGeneration && class == "ready" {
				left = append(left, fmt.Sprint(class, "/", lane))
			}
		}
		err := it.Close()
		if err == nil && len(left) == 0 {
			return
		}
		if time.Since(began) > 5*time.Minute {
			t.Fatalf("lanes that are not erased: %s; %v", strings.Join(left, ", "), err)
		}
	}
}
