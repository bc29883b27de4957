package cassandra

import (
	"cmp"
	"context"
	"errors"
	"slices"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/storage/startup"
	"github.com/troupe-go/troupe/store"
)

// Importing this package lets package app open cassandra:// URLs.
func init() { drivers.Stores["cassandra"] = driverWith(nil) }

func driverWith(login drivers.Login) drivers.Store {
	existing := func(ctx context.Context, url string) (store.Store, error) { return openExisting(ctx, url, login) }
	openAny := func(ctx context.Context, url string) (store.Store, error) {
		cfg := Config{URL: url, login: login}
		if set, err := cfg.parse(); err == nil && set.allFeatures {
			return OpenFull(ctx, cfg)
		}
		return Open(ctx, cfg)
	}
	return drivers.Store{
		Open: openAny, OpenExisting: existing, WithLogin: driverWith, Clusters: clusterNames, FeedsToRestore: feedsToRestore, MoveFrom: moveFrom,
	}
}

func feedsToRestore(ctx context.Context, db store.Store) ([]store.Ring, error) {
	return db.(*Full).fullJournal.relay.modes.toRestore(ctx)
}

// A loginAuthenticator gives each new connection the current credentials.
type loginAuthenticator struct {
	gocql.PasswordAuthenticator // from the URL
	login                       drivers.Login
}

// Challenge implements gocql.Authenticator.
func (a loginAuthenticator) Challenge(request []byte) ([]byte, gocql.Authenticator, error) {
	user, password := a.login.Credentials()
	a.Username, a.Password = cmp.Or(user, a.Username), cmp.Or(password, a.Password)
	return a.PasswordAuthenticator.Challenge(request)
}

func openExisting(ctx context.Context, url string, login drivers.Login) (store.Store, error) {
	set, err := Config{URL: url, login: login}.parse()
	if err != nil {
		return nil, badConfig(err)
	}
	set.noMigrate = true
	s, err := open(ctx, url, set)
	switch {
	case err != nil:
		return nil, err
	case !set.allFeatures:
		return s, nil
	case !s.db.extended.Load():
		return nil, errors.Join(drivers.ErrNotMigrated, s.Close())
	}
	return newFull(s), nil
}

// clusterNames reads a sample of the partitions, because no table lists the clusters. It can miss a
// small cluster beside a large one.
func clusterNames(ctx context.Context, db store.Store, limit int) ([]string, error) {
	if full, ok := db.(*Full); ok {
		db = full.Store
	}
	d := db.(*Store).db
	it := d.session.Query(`SELECT DISTINCT kind, cluster, type, id FROM ` + d.records + ` LIMIT 100000`).IterContext(ctx)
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
	err := s.db.session.Query(`SELECT kind FROM `+s.db.records+exists, cluster).ScanContext(ctx, new(string))
	if !errors.Is(err, gocql.ErrNotFound) {
		return nil, err
	}
	return clusterNames(ctx, s, startup.MaxClusters)
}
