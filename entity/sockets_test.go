package entity_test

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
)

// socketSite has a node that hosts counters, and one that calls them over TCP.
type socketSite struct {
	add    entity.Op[int, string, int]
	client *entity.Client[int]
}

// newSocketSite has each call begin with f, which learns whether it runs on the reader of a connection.
func newSocketSite(t *testing.T, f func(arg string, isOnReader bool)) *socketSite {
	counters := entity.InMemory[int]("counter")
	s := &socketSite{add: entity.Method(counters, "add", func(n *int, _ entity.Ctx, arg string) (int, error) {
		f(arg, strings.Contains(string(debug.Stack()), "frameReader"))
		*n++
		return *n, nil
	})}
	var seeds []string
	for _, roles := range [][]string{{"host"}, nil} {
		const quick = 50 * time.Millisecond
		n, err := troupe.Start(t.Context(), troupe.Config{
			Name: "sockets", Roles: roles, Seeds: seeds, Log: slog.New(slog.DiscardHandler),
			Times: troupe.Times{InitialDelay: quick, Gossip: quick, LeaderActions: quick, JoinRetry: quick},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Leave(context.Background()) })
		if err := n.WhenUp(t.Context()); err != nil {
			t.Fatal(err)
		}
		if s.client, err = counters.Join(n, entity.Sharding{Role: "host", Shards: 4}); err != nil {
			t.Fatal(err)
		}
		seeds = []string{n.ID().Address.String()}
	}
	return s
}

// The reply to the nested call needs the reader on whose goroutine its caller waits.
func TestAMethodThatBlocksAReaderHoldsUpNoOtherEntity(t *testing.T) {
	var s *socketSite
	blocked := make(chan error, 1)
	s = newSocketSite(t, func(arg string, isOnReader bool) {
		if arg == "outer" && isOnReader && len(blocked) == 0 {
			_, err := s.add(context.Background(), s.client, "neighbour", "inner")
			blocked <- err
		}
	})
	for deadline := time.Now().Add(time.Minute); len(blocked) == 0; {
		if _, err := s.add(t.Context(), s.client, "a", "outer"); err != nil || time.Now().After(deadline) {
			t.Fatalf("no method has run on a reader; the last call has returned %v", err)
		}
	}
	if err := <-blocked; err != nil {
		t.Errorf("the call of the neighbour has failed: %v", err)
	}
}

func TestCallsRunOnceAndInOrderWhileReadersAreReplaced(t *testing.T) {
	s := newSocketSite(t, func(arg string, _ bool) {
		if arg == "slow" {
			time.Sleep(3 * time.Millisecond)
		}
	})
	var callers sync.WaitGroup
	for caller := range 8 {
		callers.Go(func() {
			id := fmt.Sprint(caller)
			for i := range 200 {
				arg := map[bool]string{true: "slow", false: "quick"}[(i+caller)%40 == 0]
				if err := s.add.Tell(t.Context(), s.client, id, arg); err != nil {
					t.Error(err)
				}
				if got, err := s.add(t.Context(), s.client, id, "quick"); got != 2*i+2 {
					t.Errorf("call %d of %s has returned %d, %v; want %d", i, id, got, err, 2*i+2)
					return
				}
			}
		})
	}
	callers.Wait()
}
