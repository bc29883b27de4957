//go:build acceptance

package compat

import (
	"log/slog"
	"path/filepath"
	"strings"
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

	released := startPermitsNode(t, previous, dir, "-rooms")
	giveUp := time.AfterFunc(time.Minute, func() { _ = released.cmd.Process.Kill() })
	defer giveUp.Stop()
	if err := released.cmd.Wait(); err == nil || !strings.Contains(released.log.String(), "links through the database") {
		t.Errorf("the node has ended with %v, want a refusal:\n%s", err, &released.log)
	}
	live, err := db.Live(t.Context(), "permits")
	if len(live) != 1 || live[0].Incarnation != node.ID().UID {
		t.Errorf("the registered nodes are %v: %v", live, err)
	}
	check(t, node.Leave(t.Context()))
	released = startPermitsNode(t, previous, dir)
	released.do("start", 0) // it takes over after the full stop
	released.stop(true)
}
