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
	"testing"
	"time"
)

// A permitsNode is a process of testdata/permits.
type permitsNode struct {
	t      *testing.T
	cmd    *exec.Cmd
	input  io.WriteCloser
	output *bufio.Scanner
	log    strings.Builder
}

func startPermitsNode(t *testing.T, version, dir string, flags ...string) *permitsNode {
	n := &permitsNode{t: t}
	flags = append(flags, "-store", filepath.Join(dir, "db"), "-effects", filepath.Join(dir, "effects"))
	n.cmd = exec.CommandContext(t.Context(), program(t, version, "permits"), flags...)
	n.cmd.Stderr = &n.log
	output, err := n.cmd.StdoutPipe()
	check(t, err)
	n.input, err = n.cmd.StdinPipe()
	check(t, err)
	n.output = bufio.NewScanner(output)
	check(t, n.cmd.Start())
	return n
}

func (n *permitsNode) do(command string, id int) {
	n.t.Helper()
	_, err := fmt.Fprintln(n.input, command, id)
	answered := err == nil && n.output.Scan()
	if !answered {
		n.t.Fatalf("%s %d: %v\n%s", command, id, n.cmd.Wait(), n.log.String())
	}
}

func (n *permitsNode) stop(kill bool) {
	n.t.Helper()
	if kill {
		check(n.t, n.cmd.Process.Kill())
	}
	check(n.t, n.input.Close())
	err := n.cmd.Wait()
	if log := n.log.String(); err != nil && !kill || strings.Contains(log, "unknown field") || strings.Contains(log, "run stalled") {
		n.t.Errorf("%s: %v\n%s", n.cmd.Path, err, log)
	}
}

// The previous release and this version take turns, twice after a crash, while tasks and steps wait for limits.
// The numbers hold, and all work ends.
func TestAcceptanceLimitsAcrossReleases(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	generations := []string{previous, current, previous, current, previous}
	var n *permitsNode
	for id, version := range generations {
		if n != nil {
			n.stop(id > 2)
		}
		n = startPermitsNode(t, version, dir)
		n.do("start", id)
		time.Sleep(time.Second)
	}
	for id := range generations {
		n.do("await", id)
	}
	n.stop(false)
	checkAttempts(t, filepath.Join(dir, "effects"))
}

func TestAcceptanceAPauseOutlastsARollback(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	lines := func() int {
		data, _ := os.ReadFile(filepath.Join(dir, "effects")) // it may not exist yet
		return strings.Count(string(data), "few")
	}
	wantPaused := func(n *permitsNode, id int) {
		before := lines()
		n.do("start", id)
		time.Sleep(2 * time.Second)
		if lines() != before {
			t.Errorf("run %d has made attempts during the pause", id)
		}
	}
	first := startPermitsNode(t, current, dir)
	first.do("pause", 0)
	wantPaused(first, 0)
	first.stop(false)
	older := startPermitsNode(t, previous, dir)
	wantPaused(older, 1)
	older.do("resume", 0)
	for id := range 2 {
		older.do("await", id)
	}
	older.do("pause", 0)
	older.stop(false)
	last := startPermitsNode(t, current, dir)
	wantPaused(last, 2)
	last.do("resume", 0)
	last.do("await", 2)
	last.stop(false)
}

func checkAttempts(t *testing.T, file string) {
	data, err := os.ReadFile(file)
	check(t, err)
	type attempt struct {
		limit       string
		change, pid int
		at          int64
	}
	var all []attempt
	lastOf := map[int]int{} // the last line of each process
	for line := range strings.Lines(string(data)) {
		var a attempt
		_, err := fmt.Sscan(line, &a.limit, &a.change, &a.pid, &a.at)
		check(t, err)
		lastOf[a.pid], all = len(all), append(all, a)
	}
	var paced []int64
	total, peak, running := 0, 0, map[int]int{}
	for i, a := range all {
		if a.limit == "few" {
			running[a.pid] += a.change
			total += a.change
			peak = max(peak, total)
		} else if a.change > 0 {
			paced = append(paced, a.at)
		}
		if i == lastOf[a.pid] {
			total -= running[a.pid]
		}
	}
	if peak != 3 {
		t.Errorf("up to %d attempts have run at once under Total(3)", peak)
	}
	// A grant may take a second to be used on a busy machine.
	for i := 40; i < len(paced); i++ {
		if span := paced[i] - paced[i-40]; span < 3000 {
			t.Fatalf("41 attempts have begun within %d ms under a rate of 10 a second", span)
		}
	}
}
