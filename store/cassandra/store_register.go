package cassandra

import (
	"context"
	"errors"
	"slices"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/storage/startup"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// Importing this package lets package app open cassandra:// URLs.
func init() { drivers.Stores["cassandra"] = driverWith(nil) }

func driverWith(login drivers.Login) drivers.Store {
	opener := func(adjust func(*settings)) func(context.Context, string) (store.Store, error) {
		return func(ctx context.Context, url string) (store.Store, error) {
			s, err := Config{URL: url, login: login}.open(ctx, adjust)
			if err != nil {
				return nil, err
			}
			return s, nil
		}
	}
	return drivers.Store{
		Open:           opener(func(*settings) {}),
		OpenExisting:   opener(func(set *settings) { set.noMigrate = true }),
		OpenToConvert:  opener(func(set *settings) { set.converts = true }),
		WithLogin:      driverWith,
		Clusters:       clusterNames,
		FeedsToRestore: feedsToRestore,
		MoveFrom:       moveFrom,
	}
}

func feedsToRestore(ctx context.Context, db store.Store) ([]driver.TypeID, error) {
	return db.(*Store).journal.relay.modes.toRestore(ctx)
}

// clusterNames reads a sample of the partitions, because no table lists the clusters. It can miss a
// small cluster beside a large one.
func clusterNames(ctx context.Context, db store.Store, limit int) ([]string, error) {
	d := db.(*Store).db
	it := d.Session.Query(`SELECT DISTINCT kind, cluster, type, id FROM ` + d.Records + ` LIMIT 100000`).IterContext(ctx)
	var names []string
	var kind, cluster, typ, id string
	for len(names) < limit && it.Scan(&kind, &cluster, &typ, &id) {
		ofCluster := kind == "cluster" || kind == "entity"
		if ofCluster && !slices.Contains(names, cluster) {
			names = append(names, cluster)
		}
	}
	slices.Sort(names)
	return names, it.Close()
}

type describer = startup.Describer

// clustersUnless implements startup.Database.Clusters. Only a new cluster pays for the scan.
func (s *Store) clustersUnless(ctx context.Context, cluster string) ([]string, error) {
	const exists = ` WHERE kind = 'cluster' AND cluster = ? AND type = '' AND id = '' LIMIT 1`
	err := s.db.Session.Query(`SELECT kind FROM `+s.db.Records+exists, cluster).ScanContext(ctx, new(string))
	if !errors.Is(err, gocql.ErrNotFound) {
		return nil, err
	}
	return clusterNames(ctx, s, startup.MaxClusters)
}
