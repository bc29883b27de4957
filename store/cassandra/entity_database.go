package cassandra

import (
	"context"
	"strconv"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// A database is a session with what the entities need beside it. Its fields are set before the store is used.
type database struct {
	*cql.DB
	created string                  // see startup.Database.Created
	archive map[string]archiveTable // by part

	close         func()                                              // stops the background work, and closes the session
	feedCounts    map[string]int                                      // by type, from the URL
	trimEvery     time.Duration                                       // see trimTraces
	awaitPrepared func(context.Context, partition, preparation) error // see resolver.await
}

func newDatabase(db *cql.DB) *database {
	events, results := archiveTable{db.Prefix + "archive", openToAll}, archiveTable{db.Prefix + "results", openToAll}
	return &database{
		DB: db, archive: map[string]archiveTable{eventPart: events, resultPart: results, tracePart: events}, trimEvery: 24 * time.Hour,
	}
}

// A partition is a [cql.Partition] together with its database. Make it with [database.partition].
type partition struct {
	cql.Partition
	db *database
}

func (db *database) partition(kind string, ring driver.TypeID, id string) partition {
	return partition{cql.Partition{DB: db.DB, Kind: kind, Ring: ring, ID: id}, db}
}

// retry rides out a replica's failure, which would otherwise end a pass of hours.
func retry(ctx context.Context, f func() error) error {
	const tries = 8
	err := f()
	for try := 1; err != nil && try < tries && ctx.Err() == nil; try++ {
		wake.Sleep(ctx, 50*time.Millisecond<<try)
		err = f()
	}
	return err
}

// firstFeed returns the feed for an entity of a shard that has none yet.
func (db *database) firstFeed(typ, shard string) string {
	number, err := strconv.Atoi(shard)
	if count := db.feedCounts[typ]; err == nil && count > 0 {
		return strconv.Itoa(number % count)
	}
	return shard
}
