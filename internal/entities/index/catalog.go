package index

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const storeTimeout = 10 * time.Second // of one request

// A catalog stores the records of one type's indexes. All nodes share its tenure, and write on a revision.
type catalog struct {
	db     driver.State
	tenure driver.Ownership
}

func newCatalog(db driver.State, r driver.TypeID) catalog {
	shard := driver.Shard{Cluster: r.Cluster, Type: "troupe.indexes", ID: r.Type}
	return catalog{db, driver.Ownership{Shard: shard, Epoch: driver.Epoch{Term: 1}}}
}

// A stored is a record as it was read. That of an unknown index is at the start of a build.
type stored struct {
	record
	name     string
	revision store.Revision
	exists   bool
	data     []byte // as it was read
}

func parse(e driver.Entry) stored {
	return stored{decodeRecord(e.Value, time.Now()), e.Key, e.Revision, e.Exists(), e.Value}
}

func (c catalog) get(ctx context.Context, name string) (stored, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	e, err := c.db.Get(ctx, c.tenure.Shard, name)
	return parse(e), err
}

func (c catalog) list(ctx context.Context) (all []stored, err error) {
	for e, err := range paging.Entries(ctx, c.db, c.tenure.Shard) {
		if err != nil {
			return nil, err
		}
		all = append(all, parse(e))
	}
	return all, nil
}

// put returns store.ErrConflict if the record was written since it was read.
func (c catalog) put(ctx context.Context, s stored) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	s.Nonce = rand.Text()
	data, err := s.encode()
	if err == nil {
		_, err = c.db.Put(ctx, c.tenure, s.name, s.revision, data)
	}
	return err
}

// update changes a record, if that exists. It also fails the next write of a builder.
func (c catalog) update(ctx context.Context, name string, change func(*record)) error {
	for {
		s, err := c.get(ctx, name)
		if err != nil || !s.exists {
			return err
		}
		change(&s.record)
		err = c.put(ctx, s)
		if !errors.Is(err, store.ErrConflict) {
			return err
		}
	}
}
