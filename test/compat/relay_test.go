//go:build acceptance

package compat

import (
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/sqlite"
	"github.com/troupe-go/troupe/transport"
)

// The previous release sees only the member's row, so the links may pass through any store.
func TestAcceptanceThePreviousReleaseFormsNoClusterBesideARelay(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	db, err := sqlite.Open(t.Context(), sqlite.Config{Path: filepath.Join(dir, "db")})
	check(t, err)
	t.Cleanup(func() { check(t, db.Close()) })
	node, err := troupe.Start(t.Context(), troupe.Config{Name: "permits", Store: db, Transport: transport.Relay{Store: store.NewMemory()}, Log: slog.New(slog.DiscardHandler)})
	check(t, err)
	t.Cleanup(node.Kill)
	check(t, node.WhenUp(t.Context()))

	released := startPermitsNode(t, previous, dir)
	time.Sleep(22 * time.Second) // longer than it waits for members that have crashed
	live, err := db.Live(t.Context(), "permits")
	if len(live) != 1 || live[0].Incarnation != node.ID().UID {
		t.Errorf("the registered nodes are %v: %v", live, err)
	}
	check(t, node.Leave(t.Context()))
	released.do("start", 0) // it takes over after the full stop
	released.stop(true)
}
