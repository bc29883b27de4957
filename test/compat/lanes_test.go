//go:build acceptance

package compat

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/testing/servertest"
)

// A servedNode is testdata/rollback with -serve.
type servedNode struct {
	t       *testing.T
	cmd     *exec.Cmd
	input   io.WriteCloser
	answers *bufio.Scanner
}

func serve(t *testing.T, program, url, dir string) *servedNode {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, "-serve", "-store", url, "-dir", dir)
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

// TestCassandraUpgradeAndRollback replaces a node of 0.4.0 beside traffic, and waits until the lanes in which the
// pending work was indexed are erased. Then it crashes, and 0.4.0 must find and finish all of that work. A second
// upgrade must then finish what 0.4.0 has left.
func TestCassandraUpgradeAndRollback(t *testing.T) {
	programs := os.Getenv("RELEASED_PROGRAMS")
	if programs == "" {
		t.Skip("`make cassandra-upgrade` runs it")
	}
	released, current := filepath.Join(programs, "rollback"), build(t, "rollback")
	address, dir := servertest.StartCassandra(t).Address, t.TempDir()
	url := "cassandra://" + address + "/test?replication=1&features=all"

	old := serve(t, released, url, dir)
	old.ask("leave before")
	old.ask("wear")
	upgraded := serve(t, current, url, dir)
	for round := range 2 {
		var both sync.WaitGroup
		for i, n := range []*servedNode{old, upgraded} {
			both.Go(func() {
				n.ask(fmt.Sprint("leave mixed", round, i))
				n.ask("wear")
			})
		}
		both.Wait()
		old.await("list", listed(30+20*round, 0))
		upgraded.await("list", listed(30+20*round, 0))
		awaitErasedLanes(t, address, `class = 'ready'`)
	}
	old.leave()
	upgraded.ask("leave after")
	upgraded.ask("wear")
	upgraded.await("list", listed(60, 0))
	awaitErasedLanes(t, address, `class > ''`)
	check(t, upgraded.cmd.Process.Kill())

	back := serve(t, released, url, dir)
	back.await("list", listed(60, 0))
	back.ask("finish")
	back.await("list", listed(0, 60))
	back.await("count", "6000 and 180")

	check(t, os.Remove(filepath.Join(dir, "effects"))) // new messages stay pending again
	back.ask("leave again")
	back.leave()
	again := serve(t, current, url, dir)
	again.await("list", listed(10, 60))
	again.ask("finish")
	again.await("list", listed(0, 70))
	again.await("count", "6000 and 210")
}

// awaitErasedLanes waits until some classes have nothing left in the lanes that 0.4.0 has used first, and the ready
// class has replaced its first generation too.
func awaitErasedLanes(t *testing.T, address, classes string) {
	t.Helper()
	const erased, firstGeneration = 1<<62 + 4, 1 << 20
	session, err := gocql.NewCluster(address).CreateSession()
	check(t, err)
	defer session.Close()
	for began := time.Now(); ; time.Sleep(time.Second) {
		var left []string
		it := session.Query(`SELECT class, lane, WRITETIME(closed) FROM test.troupe_lanes WHERE ` + classes + ` ALLOW FILTERING`).Iter()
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
