//go:build full || acceptance

package shard_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/wire"
)

// Unlike synctest's clock, the real one advances during a step of the control loop.
func TestAlwaysStartsOnTheRealClock(t *testing.T) {
	type ping struct{}
	node, err := troupe.Start(t.Context(), troupe.Config{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Kill()
	started := make(chan struct{})
	if _, err := shard.Join(node, shard.Type[any]{
		Name: "daemon", Always: []string{"a"}, Protocol: wire.MustProtocol[any](wire.Message("ping", ping{})),
		Start: func(*actor.Ctx[any]) (actor.Behavior[any], error) {
			close(started)
			return func(*actor.Ctx[any], any) error { return nil }, nil
		},
	}); err != nil {
		t.Fatal(err)
	}
	select {
	case <-started:
	case <-time.After(15 * time.Second):
		t.Fatal("the entity did not start without a message")
	}
}
