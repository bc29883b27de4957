//go:build acceptance

package compat

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/sqlite"
)

// A node that only calls uses members of the previous release, while they replace each other.
func TestAcceptanceCallOnlyBesideThePreviousRelease(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	member := func() *permitsNode {
		n := startPermitsNode(t, previous, dir, "-rooms")
		n.output.Scan()
		return n
	}
	first := member()
	ctx, cancel := context.WithTimeout(t.Context(), 80*time.Second)
	defer cancel()
	db, err := sqlite.Open(ctx, sqlite.Config{Path: filepath.Join(dir, "db")})
	check(t, err)
	defer db.Close()
	node, err := troupe.Start(ctx, troupe.Config{Name: "permits", Store: db, CallOnly: true, Log: slog.New(slog.DiscardHandler)})
	check(t, err)
	defer node.Kill()
	typ := entity.Stored[int]("room")
	add := entity.Method(typ, "add", func(*int, entity.Ctx, int) (int, error) { return 0, entity.Error("the caller hosts the room") })
	rooms, err := typ.Join(node, entity.Sharding{Shards: 1})
	check(t, err)
	expect := func(want int, call entity.Op[int, int, int]) {
		t.Helper()
		if got, err := call(ctx, rooms, "a", 1); got != want || err != nil {
			t.Fatalf("add = %d, %v; want %d", got, err, want)
		}
	}
	expect(1, add)
	second := member()
	expect(2, add.CallDurable)
	first.stop(true)
	ctx = entity.WithKey(ctx, "third")
	_, _ = add(ctx, rooms.WithTimeout(2*time.Second), "a", 1) // it may still go to the killed member, and then has an unknown outcome
	expect(3, add)
	check(t, node.Leave(ctx))
	second.stop(false)
}
