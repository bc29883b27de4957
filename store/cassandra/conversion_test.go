//go:build acceptance

package cassandra_test

import (
	"errors"
	"testing"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/driver"
)

// conversion has a keyspace of the basic mode, whose first conversion ends before it has indexed anything.
func (k keyspace) conversion(t *testing.T) {
	ctx, own := t.Context(), k.newKeyspace(t, "basic")
	f := newFixture(t, own.open(t))
	must(0, f.db.CommitBasic(ctx, write(f.owner, "a", 0, 2)))
	must(0, f.db.CommitBasic(ctx, write(f.owner, "b", 0, 1)))
	must(0, f.db.DropExtension())

	var converter store.Store
	for _, stage := range []string{"before a conversion", "after an interrupted conversion"} {
		_, err := cassandra.Open(ctx, cassandra.Config{URL: string(own)})
		f.equal("Open is refused "+stage, errors.Is(err, drivers.ErrNotMigrated), true)
		_, err = drivers.Stores["cassandra"].OpenExisting(ctx, string(own))
		f.equal("OpenExisting is refused "+stage, errors.Is(err, drivers.ErrNotMigrated), true)
		converter = must(drivers.Stores["cassandra"].OpenToConvert(ctx, string(own)))
		defer converter.Close()
	}
	f.equal("converted entities", must(converter.(*cassandra.Store).Index(ctx)), 2)

	f.db = own.open(t)
	f.equal("keys", f.keys(), "[a b]")
	f.equal("published events", len(must(f.db.ReadEvents(ctx, f.ring, []driver.Offset{{Shard: "singleton"}}, 10))[0]), 3)
}
