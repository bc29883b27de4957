//go:build (full || acceptance) && unix

package main

import (
	"fmt"
	"math"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/examples/dadbot/dad"
	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store/driver"
)

func TestEveryMessageIsInOneJokeUnderFaults(t *testing.T) {
	tier.Need(t, tier.Faults)
	faulttest.EachSetup(t, func(t *testing.T, s faulttest.Setup) {
		style := dad.StateMachine
		if (s.Placement == "ring") == (s.Restart == nil) {
			style = dad.PlainLoop
		}
		c := faulttest.Start(t, binary, s, "-durable", "-style", string(style), "-quiet", "300ms", "-think", "700ms")
		paths := []string{"/chats/a", "/chats/b", "/chats/c", "/chats/d", "/chats/e", "/chats/f"}
		c.Probes = paths
		c.Recovered("start")
		var clients sync.WaitGroup
		var stop atomic.Bool
		accepted := make([][]string, len(paths))
		for i, path := range paths {
			clients.Go(func() { accepted[i] = postUntil(t, c, path, &stop) })
		}
		c.Faults()
		stop.Store(true)
		clients.Wait()
		c.Probes = nil // the last jokes need no traffic
		c.Restart(syscall.SIGKILL, 0, 1, 2)
		waitForEmptyInbox(t, c, s.Store)
		for i, path := range paths {
			var chat struct{ Messages []dad.Line }
			c.Request(path, "", "", &chat)
			checkJokes(t, chat.Messages, accepted[i])
		}
	})
}

// postUntil posts each message twice, and returns the IDs. They fit in one transcript.
func postUntil(t *testing.T, c *faulttest.Cluster, path string, stop *atomic.Bool) (ids []string) {
	for n := 0; n < dad.MaxLines/2 && !stop.Load() && !t.Failed(); n++ {
		time.Sleep(time.Duration(n%3) * 200 * time.Millisecond)
		ids = append(ids, fmt.Sprint(n))
		for _, text := range []string{"hello", "hello again"} {
			body := fmt.Sprintf(`{"id":"%d","from":"Ann","text":%q}`, n, text)
			if status := c.Request(path+"/messages", "", body, new(struct{})); status != http.StatusAccepted {
				t.Errorf("POST %s: status %d", body, status)
			}
		}
	}
	return ids
}

func waitForEmptyInbox(t *testing.T, c *faulttest.Cluster, database string) {
	named, err := app.ParseDatabase(database)
	if err != nil {
		t.Fatal(err)
	}
	db, err := named.Open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	c.Eventually(func() error {
		left, err := db.Pending(t.Context(), "dadbot", driver.Position{}, math.MaxInt64, 10)
		if len(left) > 0 {
			return fmt.Errorf("still pending: %v", left)
		}
		return err
	})
}

func checkJokes(t *testing.T, lines []dad.Line, accepted []string) {
	var heard, joked []string
	puns := map[string]bool{}
	for _, l := range lines {
		if l.From != dad.Bot {
			heard = append(heard, l.ID)
			continue
		}
		if puns[l.Text] {
			t.Errorf("repeated joke: %s", l.Text)
		}
		puns[l.Text], joked = true, append(joked, l.Batch...)
	}
	if !slices.Equal(heard, accepted) || !slices.Equal(joked, accepted) || len(puns) < 2 {
		t.Errorf("accepted %v\nheard %v\nin %d jokes %v", accepted, heard, len(puns), joked)
	}
}
