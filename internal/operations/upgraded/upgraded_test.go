package upgraded

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

type fakeSocket struct{ restart func(Socket) }

func (s *fakeSocket) Restart() { s.restart(s) }

func TestAShutdownTakesAMillisecondForEachSocketUpToFiveSeconds(t *testing.T) {
	for sockets, want := range map[int]time.Duration{0: 0, 1: 0, 11: 10 * time.Millisecond, 20_000: 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var set Set
			for range sockets {
				set.Add(&fakeSocket{set.Remove})
			}
			start := time.Now()
			closed := set.Shutdown(t.Context())
			if took := time.Since(start).Round(time.Millisecond); !closed || took != want {
				t.Errorf("%d sockets: got %v after %v, want true after %v", sockets, closed, took, want)
			}
		})
	}
}

func TestAShutdownGivesUpAndRestartsLateSockets(t *testing.T) {
	var set Set
	restarts := 0
	count := func(Socket) { restarts++ }
	set.Add(&fakeSocket{count})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	closed := set.Shutdown(ctx)
	set.Add(&fakeSocket{count})
	if closed || restarts != 2 {
		t.Errorf("got %v and %d restarts, want false and 2", closed, restarts)
	}
}
