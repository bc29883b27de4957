//go:build (full || acceptance) && unix

package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// With default settings and a store, a fourth process dies soon after each of its joins. Meanwhile one
// healthy node leaves, and another freezes. The last one must answer for their chats within seconds.
func TestChatsMoveBesideAProcessThatCrashesInALoop(t *testing.T) {
	t.Parallel()
	store := "sqlite:" + filepath.Join(t.TempDir(), "dadbot.db")
	nodes := startNodes(t, 3, "-store", store)
	chats := []string{chatOn(t, nodes[0]), chatOn(t, nodes[1])}
	last := nodes[2]

	looping := newProcess(3, t.TempDir(), freePorts(t, 3))
	looping.start(t, "-store", store)
	crash := func() {
		eventually(t, looping.label()+" has joined", func() error {
			_, members, err := get(looping.manage + "/cluster/members")
			if err == nil && !strings.Contains(members, last.listen) {
				err = fmt.Errorf("it sees %s", members)
			}
			return err
		})
		after(300 * time.Millisecond)
		looping.kill(t)
		<-looping.exited
		looping = looping.again(t)
	}
	wantMoved := func(chat string, from *process, since time.Time) {
		eventually(t, chat+" has another host", func() error {
			owner, err := ownerOf(last, chat)
			if err == nil && owner == from.name {
				err = fmt.Errorf("%s still answers", owner)
			}
			return err
		})
		took := time.Since(since)
		t.Logf("%s has moved from %s after %v", chat, from.name, took.Round(time.Millisecond))
		if took > 2*recoverWithin {
			t.Errorf("want at most %v", 2*recoverWithin)
		}
	}

	for range 3 {
		crash()
	}
	began := time.Now()
	nodes[0].leave(t)
	crash()
	wantMoved(chats[0], nodes[0], began)

	crash()
	began = time.Now()
	if err := nodes[1].cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	wantMoved(chats[1], nodes[1], began)
}
