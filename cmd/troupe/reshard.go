package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/storage/reshard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
)

const reshardHelp = `Change the shard count of a stored type, with all nodes stopped.

The type keeps its states, events, keys, messages, reminders, tasks and runs. Afterwards it
may also have another ShardOf; to change only that, give the current count. If the command
is interrupted, repeat it.

URL is ` + databaseURLs + `.
TYPE is an entity type, workflow.NAME, task.NAME or stream.NAME.
Give --cluster the name that the nodes have; package app takes it from Service.Name.
--timeout limits each request to the database.`

func reshardCommand(a *app) *cobra.Command {
	var cluster, schema string
	cmd := command("reshard URL TYPE SHARDS", "Change the shard count of a type, with all nodes stopped", cobra.ExactArgs(3), func(ctx context.Context, args []string) error {
		shards, err := strconv.Atoi(args[2])
		if err != nil {
			return fail(exitUsage, "the shard count %.40q is not a number", args[2])
		}
		if err := reshard.CheckCount(shards); err != nil {
			return exitError{err, exitUsage}
		}
		if err := driver.CheckTypeID(driver.TypeID{Cluster: cluster, Type: args[1]}); err != nil || strings.ContainsAny(args[1], ":=") {
			return fail(exitUsage, "give the database's URL, then a type's name and the shard count; --cluster must not be empty")
		}
		db, err := openExisting(ctx, args[0], schema, a.timeout)
		if err != nil {
			return err
		}
		defer db.Close()
		return a.reshard(ctx, driverOf(args[0]), db, driver.TypeID{Cluster: cluster, Type: args[1]}, shards)
	})
	cmd.Long = reshardHelp
	cmd.Flags().StringVar(&cluster, "cluster", "troupe", "the cluster's `name`")
	cmd.Flags().StringVar(&schema, "schema", "", "PostgreSQL schema `name` (default troupe)")
	return cmd
}

func driverOf(url string) drivers.Store {
	kind, _, _ := strings.Cut(url, ":")
	if kind == "postgresql" {
		kind = "postgres"
	}
	return drivers.Stores[kind]
}

func (a *app) reshard(ctx context.Context, driver drivers.Store, db store.Store, ring driver.TypeID, shards int) error {
	shown := time.Now()
	change := reshard.Change{
		Store: db, Ring: ring, Shards: shards, Timeout: a.timeout, Clusters: driver.Clusters,
		Confirm: func(old int) error {
			return a.confirm(ctx, fmt.Sprintf("change %s from %d to %d shards", ring.Type, old, shards),
				"Afterwards, only programs that declare the new count can join the type.")
		},
		Progress: func(step string, done, total int) {
			if time.Since(shown) > 2*time.Second {
				shown = time.Now()
				a.note("%d%% of the shards are %s", 100*done/total, step)
			}
		},
	}
	if err := change.Run(ctx); err != nil {
		return err
	}
	return a.done(fmt.Sprintf("%s has %d shards; start the nodes with Shards unset or set to that", ring.Type, shards))
}

// openExisting neither creates nor upgrades tables, so that a refusal changes nothing.
func openExisting(ctx context.Context, url, schema string, timeout time.Duration) (store.Store, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch kind, rest, _ := strings.Cut(url, ":"); {
	case (kind == "postgres" || kind == "postgresql") && strings.HasPrefix(rest, "//"):
		db, err := postgres.Open(ctx, postgres.Config{URL: url, Schema: schema, Timeout: timeout, NoMigrate: true})
		if errors.Is(err, postgres.ErrNotMigrated) {
			return nil, errors.New(`the tables of Troupe are missing or from an earlier release: check the URL and --schema; if both are right, run "troupe migrate"`)
		}
		return db, err
	case schema != "":
		return nil, fail(exitUsage, "--schema needs a postgres:// URL")
	case kind == "sqlite" && rest != "" && !strings.HasPrefix(rest, "//"):
		if _, err := os.Stat(rest); err != nil {
			return nil, err
		}
		return drivers.Stores[kind].OpenExisting(ctx, url)
	case kind == "cassandra":
		return drivers.Stores[kind].OpenExisting(ctx, url)
	}
	return nil, fail(exitUsage, "unknown database: use %s", databaseURLs)
}
