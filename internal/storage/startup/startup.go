// Package startup has the checks of a database that a node makes before it joins a cluster.
package startup

import (
	"context"
	"errors"
	"fmt"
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

// A NewClusterError refuses a cluster that would start empty beside others. Such a service looks healthy, and its new data is
// hard to merge with the old.
type NewClusterError struct {
	Name   string
	Others []string
}

func (e *NewClusterError) Error() string {
	return fmt.Sprintf("the cluster %q would start empty, because the store has only the data of %.80q: "+
		"set Config.Name to %q to use that data, or Config.NewCluster to %[1]q to add a cluster", e.Name, e.Others, e.Others[0])
}

// Check returns an error if a node of the cluster must not use the store. mayAdd allows a new cluster beside others.
func Check(ctx context.Context, s store.Store, cluster string, mayAdd bool, log *slog.Logger) error {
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
	if db.Clusters == nil || mayAdd {
		return nil
	}
	names, err := db.Clusters(ctx, cluster)
	if err != nil {
		return fmt.Errorf("%w: look for the cluster %q: %w", ErrUnchecked, cluster, err)
	}
	return checkName(cluster, names, log)
}

// checkName takes the names of a database's clusters.
func checkName(cluster string, names []string, log *slog.Logger) error {
	others := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == cluster })
	if len(others) == 0 {
		return nil
	}
	if isNew := len(others) == len(names) && len(names) < MaxClusters; isNew {
		return &NewClusterError{cluster, others}
	}
	log.Info("the database also has the data of other clusters", slog.String("cluster", cluster), slog.Any("others", others))
	return nil
}
