//go:build acceptance

package compat

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/sqlite"
)

type visitor string

func (v visitor) CallerName() string { return string(v) }

// A room moves to a node of the previous release and back. Its connection gets the same list from each, and no reset.
func TestAcceptanceConnectionsBesideThePreviousRelease(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 80*time.Second)
	defer cancel()
	db, err := sqlite.Open(ctx, sqlite.Config{Path: filepath.Join(dir, "db")})
	check(t, err)
	defer db.Close()
	node, err := troupe.Start(ctx, troupe.Config{Name: "permits", Store: db, Log: slog.New(slog.DiscardHandler)})
	check(t, err)
	defer node.Kill()
	check(t, node.WhenUp(ctx))

	typ := entity.InMemory[int]("coordinated", entity.KeepOnMove())
	listed := entity.Push[[]visitor](typ, "listed")
	entity.OnPresence(typ, func(_ *int, c entity.Ctx, present []visitor) error {
		listed(c, present)
		return nil
	})
	rooms, err := typ.Join(node, entity.Sharding{Shards: 8, RebalanceEvery: -1})
	check(t, err)
	ctx, err = entity.WithCaller(ctx, visitor("ann"))
	check(t, err)
	next, stop := iter.Pull2(listed.Listen(ctx, rooms, "a"))
	defer stop()
	expect := func(chunks ...string) {
		for _, want := range chunks {
			chunk, err, _ := next()
			if got := fmt.Sprint(chunk.Reset, chunk.Value, err); got != want {
				t.Fatalf("got %s, want %s", got, want)
			}
		}
	}
	moveTo := func(to troupe.ID) {
		//lint:ignore SA1019 it is deprecated only for applications
		for owner := (troupe.ID{}); owner != to; owner, _ = rooms.Locate("a") {
			check(t, ctx.Err())
			_ = rooms.Region().Move(ctx, rooms.Region().ShardOf("a"), to.Address) // it fails until that node has joined the type
			time.Sleep(100 * time.Millisecond)
		}
	}
	expect("true [] <nil>", "false [ann] <nil>")

	released := startPermitsNode(t, previous, dir, "-owners", "with")
	released.do("members", 2)
	var old troupe.ID
	for _, m := range node.View().Members {
		if m.ID != node.ID() {
			old = m.ID
		}
	}
	moveTo(old)
	expect("false [ann] <nil>")
	moveTo(node.ID())
	expect("false [ann] <nil>")
	released.stop(false)
}
