//go:build acceptance

package cassandra_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const ofEntity = ` WHERE kind = 'entity' AND cluster = ? AND type = 't' AND id = ?`

// lasting returns the columns of an entity's headers that are set and never expire.
func (f *fixture) lasting(id string) (columns []string) {
	for _, column := range []string{"version", "header", "mail", "tail", "inbox"} {
		var written, ttl int64
		f.db.Session().Query(fmt.Sprintf(`SELECT DISTINCT WRITETIME(%s), TTL(%[1]s) FROM $keyspace.troupe_records`, column)+ofEntity, f.ring.Cluster, id).
			Iter().Scan(&written, &ttl)
		if written != 0 && ttl == 0 {
			columns = append(columns, column)
		}
	}
	return columns
}

// viewsExpire loads entities that were never stored, or are purged, under successive owners.
func (k keyspace) viewsExpire(t *testing.T) {
	f, ctx := newFixture(t, k.open(t)), t.Context()
	deletion := f.state("purged", 0)
	deletion.Snapshot.Origin = 1
	f.commit(deletion)
	_, purged, err := f.db.Purge(ctx, f.ring, "", 10, time.Now())
	f.equal("purged", must(purged, err), 1)
	for range 2 {
		f.takeOver()
		for _, id := range []string{"viewed", "purged", "written", "sent to"} {
			f.load(id, 0)
			f.equal("lasting columns of "+id, f.lasting(id), "[]")
		}
	}
	f.commit(write(f.owner, "written", 0, 1))
	f.send(text("sent to", "m"))
	const all = "[version header mail tail inbox]"
	f.equal("after writes", []any{f.lasting("written"), f.lasting("sent to")}, []any{all, all})
}

// expiredClaim has a former owner write after its own claim has expired, with or without a new one.
func (k keyspace) expiredClaim(t *testing.T) {
	f, former := newFixture(t, k.open(t)), k.open(t)
	old := f.owner
	for _, id := range []string{"claimed again", "missing"} {
		must(former.Load(t.Context(), f.ring, []driver.Query{{Entity: id, Limit: 1, Epoch: old.Epoch}}))
		must(0, f.db.Session().Query(`DELETE version, header, mail FROM $keyspace.troupe_records`+ofEntity+` IF version > 0`, f.ring.Cluster, id).Exec())
	}
	f.takeOver()
	f.load("claimed again", 0)
	for _, id := range []string{"claimed again", "missing"} {
		err := former.Commit(t.Context(), batch("old", 1, write(old, id, 0, 1)))
		f.equal("refused when "+id, errors.Is(err, store.ErrStaleEpoch), true)
	}
}

// indexAfterViews has more expired claims between two entities than a read may skip tombstones.
func (k keyspace) indexAfterViews(t *testing.T) {
	f := newFixture(t, k.open(t))
	f.commit(write(f.owner, "stored", 0, 1))
	entities := must(f.db.Index(t.Context()))
	var deleting sync.WaitGroup
	for i := range 1000 {
		deleting.Go(func() {
			must(0, f.db.Session().Query(`DELETE version, header, mail FROM $keyspace.troupe_records`+ofEntity, f.ring.Cluster, fmt.Sprint(i)).Exec())
		})
	}
	deleting.Wait()
	got, err := f.db.Index(t.Context())
	f.equal("entities", []any{got, err}, []any{entities, nil})
}
