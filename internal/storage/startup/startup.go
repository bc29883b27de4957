// Package startup has the checks of a database that a node makes before it joins a cluster.
package startup

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
)

const (
	checkWithin = 5 * time.Second
	// MaxClusters limits the result of Database.Clusters.
	MaxClusters = 100
)

// ErrUnchecked means that the database has not answered. The node may start, but must pass [Check] before it joins.
var ErrUnchecked = errors.New("the database's settings cannot be checked yet")

// A Database is what a store tells a starting node. Any field may be zero.
type Database struct {
	// Schema is the PostgreSQL schema of the store's tables.
	Schema string
	// File is the path of the database, if that is a single file.
	File string
	// Created names the file, schema or keyspace if opening the store has created its tables.
	Created string
	// Admit returns an error if the node must not use the database for the cluster, and logs warnings.
	Admit func(ctx context.Context, cluster string, log *slog.Logger) error
	// Clusters lists the database's clusters. If that is costly, it lists none once the given one exists.
	Clusters func(ctx context.Context, cluster string) ([]string, error)
}

// A Describer gives its Database to the store that embeds it, without an exported method.
type Describer interface{ describeDatabase() Database }

func (d *Database) describeDatabase() Database { return *d }

// Of returns the description of a store, which may be nil.
func Of(s store.Store) Database {
	if d, ok := s.(Describer); ok {
		return d.describeDatabase()
	}
	return Database{}
}

// Check returns an error if a node of the cluster must not use the store.
func Check(ctx context.Context, s store.Store, cluster string, log *slog.Logger) error {
	ctx, cancel := context.WithTimeout(ctx, checkWithin)
	defer cancel()
	db := Of(s)
	if db.Admit != nil {
		if err := db.Admit(ctx, cluster, log); err != nil {
			return err
		}
	}
	if db.Created != "" {
		log.Info("created a new, empty store", slog.String("store", db.Created))
	}
	if db.Clusters != nil {
		names, _ := db.Clusters(ctx, cluster) // discovery reports a store that fails
		logOtherClusters(log, cluster, names)
	}
	return nil
}

func logOtherClusters(log *slog.Logger, cluster string, names []string) {
	others := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == cluster })
	isNew := len(others) == len(names) && len(names) < MaxClusters
	switch {
	case len(others) == 0:
	case isNew:
		log.Warn("this cluster is new, and does not see the data of the database's other clusters; to use that data, set Config.Name or -cluster to its name",
			slog.String("cluster", cluster), slog.Any("others", others))
	default:
		log.Info("the database also has the data of other clusters", slog.String("cluster", cluster), slog.Any("others", others))
	}
}
