//go:build acceptance && unix

package main

import (
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

// A frozen host is evicted, and so is a killed one.
func TestFailoverOfASilentHost(t *testing.T) {
	for transport, signal := range map[string]syscall.Signal{"tcp": syscall.SIGSTOP, "quic": syscall.SIGKILL} {
		t.Run(transport, func(t *testing.T) {
			t.Parallel()
			nodes := startNodes(t, 3, "-store", postgrestest.New(t).URL(), "-transport", transport)
			chat := chatOn(t, nodes[0])
			after(2 * time.Second)
			began := time.Now()
			if err := nodes[0].cmd.Process.Signal(signal); err != nil {
				t.Fatal(err)
			}
			after(100 * time.Millisecond)
			eventually(t, "the chat answers", func() error {
				status, _, _ := get(nodes[1].http + "/chats/" + chat)
				return wantCount("as the status", status, http.StatusOK)
			})
			t.Logf("recovered in %v", time.Since(began).Round(10*time.Millisecond))
			if signal == syscall.SIGSTOP {
				_ = nodes[0].cmd.Process.Signal(syscall.SIGCONT)
				nodes[0].wantExit(t, exitFailure)
			}
			nodes[1].leave(t)
			nodes[2].leave(t)
			if !strings.Contains(nodes[1].log.String()+nodes[2].log.String(), "member evicted") {
				t.Error("the host was not evicted")
			}
		})
	}
}
