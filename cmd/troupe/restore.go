package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/inventory"
	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

func restoreCommand(a *app) *cobra.Command {
	var from, schema, cluster string
	var reminders bool
	cmd := commandForIDs(a, "restore", "Replace states by those in a restored backup or a standby", func(ctx context.Context, typ string, ids []string) error {
		o, err := a.overview(ctx)
		if err != nil {
			return err
		}
		db, err := openBackup(ctx, from, schema, a.timeout)
		if err != nil {
			return err
		}
		defer db.Close()
		ring := driver.TypeID{Cluster: cmp.Or(cluster, o.Cluster), Type: typ}
		return repairs{app: a, typ: typ, source: func(ctx context.Context, id string) (console.State, error) {
			ctx, cancel := context.WithTimeout(ctx, a.timeout)
			defer cancel()
			doc, err := readBackup(ctx, db, ring, id)
			doc.RestoreReminders = reminders
			return doc, err
		}}.run(ctx, ids)
	})
	cmd.Flags().StringVar(&from, "from", "", "the backup's `URL`: "+databaseURLs)
	cmd.Flags().StringVar(&schema, "schema", "", "its PostgreSQL schema `name` (default troupe)")
	cmd.Flags().StringVar(&cluster, "cluster", "", "the cluster's `name` in the backup (default: that of the node)")
	cmd.Flags().BoolVar(&reminders, "reminders", false, "also make the entities' reminders equal to those in the backup")
	cmd.MarkFlagsOneRequired("from")
	return cmd
}

func openBackup(ctx context.Context, from, schema string, timeout time.Duration) (drivers.Backup, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch {
	case strings.HasPrefix(from, "postgres://"), strings.HasPrefix(from, "postgresql://"):
		return drivers.Stores["postgres"].OpenBackup(ctx, from, schema, timeout)
	case strings.HasPrefix(from, "sqlite:") && schema == "":
		return drivers.Stores["sqlite"].OpenBackup(ctx, from, schema, timeout)
	}
	db, err := openExisting(ctx, from, schema, timeout)
	if err != nil {
		return nil, err
	}
	return db.(drivers.Backup), nil
}

// readBackup returns the request that restores an entity. Its notes name what a restore leaves out.
func readBackup(ctx context.Context, db drivers.Backup, ring driver.TypeID, id string) (doc console.State, _ error) {
	found, err := db.Load(ctx, ring, []driver.Query{{Entity: store.EntityKey(id), Limit: 1, Snapshot: true}})
	if err != nil || found[0].Head == found[0].Snapshot.Origin {
		return doc, cmp.Or(err, fmt.Errorf("the backup has no such entity in cluster %q", ring.Cluster))
	}
	v, err := inventory.Entity{DB: db, Ring: ring, ID: id}.Read(ctx, inventory.MaxRestored+1) // the node refuses that many
	doc.Record, doc.Reminders = &found[0].Snapshot.Record, v.Reminders.Items
	if messages, tasks := len(v.Messages.Items), len(v.Tasks.Items); messages+tasks > 0 {
		doc.Notes = []string{fmt.Sprintf("not restored, because they may have run since: %d pending or delayed messages, %d open tasks or requests", messages, tasks)}
	}
	return doc, err
}
