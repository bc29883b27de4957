//go:build acceptance

package compat

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/drivers"
	"github.com/troupe-go/troupe/internal/reshard"
	"github.com/troupe-go/troupe/internal/shardlayout"
	"github.com/troupe-go/troupe/store"
	_ "github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
	_ "github.com/troupe-go/troupe/store/sqlite"
)

// Release 0.4.0 crashes with open work of all kinds, and all its types get another shard count. It
// then refuses them, and this version finishes the work.
func TestAcceptanceReshardedDataOfRelease040(t *testing.T) {
	t.Parallel()
	released, current := programs(t, "rollback")
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		reshardAfterRelease(t, released, current, "sqlite:"+filepath.Join(t.TempDir(), "rollback.db"))
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		reshardAfterRelease(t, released, current, postgrestest.New(t).URL())
	})
}

func reshardAfterRelease(t *testing.T, released, current, url string) {
	dir := t.TempDir()
	run := func(program string, args ...string) (string, error) {
		args = append(args, "-store", strings.TrimPrefix(url, "sqlite:"), "-dir", dir)
		out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
		return string(out), err
	}
	if out, err := run(released); err != nil {
		t.Fatalf("the release: %v\n%s", err, out)
	}
	reshardAll(t, url, filepath.Join(dir, "effects"), 5)
	for _, shards := range []string{"2", "5"} {
		if out, err := run(released, "-generation", "3", "-shards", shards); err == nil || !strings.Contains(out, shardlayout.ErrLayout.Error()) {
			t.Fatalf("the release with %s shards: %v, want ErrLayout\n%s", shards, err, out)
		}
	}
	if out, err := run(current, "-generation", "2", "-shards", "5", "-last"); err != nil {
		t.Fatalf("this version: %v\n%s", err, out)
	}
}

// reshardAll changes each type that testdata/rollback has recorded, except for its limits.
func reshardAll(t *testing.T, url, effects string, shards int) {
	kind, _, _ := strings.Cut(url, ":")
	db, err := drivers.Stores[kind].Open(t.Context(), url)
	check(t, err)
	defer db.Close()
	eventually(t, "0 <nil>", func() string {
		live, err := db.Live(t.Context(), "rollback")
		return fmt.Sprint(len(live), err)
	})
	recorded, err := os.ReadFile(effects)
	check(t, err)
	var changed []string
	for line := range strings.Lines(string(recorded)) {
		name, isType := strings.CutPrefix(strings.TrimSpace(line), "type\t")
		if !isType || strings.HasPrefix(name, "limit.") {
			continue
		}
		ring := store.Ring{Cluster: "rollback", Type: name}
		record, _, err := shardlayout.Read(t.Context(), db, ring)
		check(t, err)
		if record.Shards > 0 {
			check(t, reshard.Change{
				Store: db, Ring: ring, Shards: shards, Timeout: time.Minute,
				Confirm: func(int) error { return nil }, Progress: func(string, int, int) {},
			}.Run(t.Context()))
			changed = append(changed, name)
		}
	}
	for _, name := range []string{"owner", "workflow.", "stream.", "troupe.outbox"} {
		if !strings.Contains(fmt.Sprint(changed), name) {
			t.Fatalf("%s is not among the changed types %v", name, changed)
		}
	}
}
