//go:build acceptance

package compat

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/storage/reshard"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/store/driver"
	_ "github.com/troupe-go/troupe/store/postgres"
	_ "github.com/troupe-go/troupe/store/sqlite"
)

// A release has crashed with open work of all kinds, and all its types get another shard count. The previous release
// then refuses the old count, and this version finishes the work.
func TestAcceptanceReshardedDataOfReleases(t *testing.T) {
	t.Parallel()
	onSQL(t, reshardRecordings)
}

func reshardRecordings(t *testing.T, b backend) {
	for _, release := range []string{"0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0", "0.10.0", "0.11.0", "0.12.0", "0.13.0"} {
		inParallel(t, release, func(t *testing.T) {
			s := b.restore(t, release+"/first")
			url := s.url
			if b == onSQLite {
				url = "sqlite:" + url
			}
			reshardAll(t, url, s.path("effects"), 5)
			s.wantRefusal(previous, "-generation 3 -shards 2", "stored with 5 shards, declared with 2 shards")
			s.run(current, "-generation 2 -shards 5 -last")
		})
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
		ring := driver.TypeID{Cluster: "rollback", Type: name}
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
