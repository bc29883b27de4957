//go:build (full || acceptance) && unix

package main

import (
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
)

// startDefault starts three nodes with default settings, and waits until all have
// watched the cluster for as long as a coordinator wants to have before it trusts
// its own eyes.
func startDefault(t *testing.T) []*process {
	t.Helper()
	nodes := startNodes(t, 3)
	after(8 * time.Second)
	return nodes
}

// TestPausedNodeBlamesNobody stops a process until the others have removed it. They
// are neither downed nor blamed, and it ends when it wakes, before it answers
// anything.
func TestPausedNodeBlamesNobody(t *testing.T) {
	t.Parallel()
	nodes := startDefault(t)
	paused, staying := nodes[1], []*process{nodes[0], nodes[2]}
	chat := chatOn(t, paused)
	send := func(s syscall.Signal) {
		if err := paused.cmd.Process.Signal(s); err != nil {
			t.Fatal(err)
		}
	}
	send(syscall.SIGSTOP)
	after(15 * time.Second)
	for _, p := range staying {
		eventually(t, p.name+" has removed the paused node", func() error { return p.sees(2) })
	}
	var answered []string
	var asking sync.WaitGroup
	asking.Go(func() {
		for {
			status, body, err := get(paused.http + "/chats/" + chat)
			if err != nil {
				return // it has ended
			}
			if status == http.StatusOK {
				answered = append(answered, body)
			}
		}
	})
	send(syscall.SIGCONT)
	paused.wantExit(t, exitFailure)
	asking.Wait()
	if len(answered) > 0 {
		t.Errorf("the woken node answered: %s", answered[0])
	}
	if log := paused.log.String(); !strings.Contains(log, troupe.ErrDowned.Error()) {
		t.Errorf("the woken node does not say that it was downed:\n%s", log)
	}
	for _, p := range staying {
		if err := p.sees(2); err != nil {
			t.Errorf("%s: %v", p.name, err)
		}
	}
	for _, p := range staying {
		p.leave(t)
		for line := range strings.Lines(p.log.String()) {
			if strings.Contains(line, "member unreachable") && !strings.Contains(line, paused.listen) {
				t.Errorf("%s blamed another: %s", p.name, line)
			}
		}
	}
}
