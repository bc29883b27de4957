package postgres

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A backup reads single entities from a server that may be a standby. It uses plain queries, because
// the journal's functions refuse a read-only server. It implements [drivers.Backup].
type backup struct{ store *Store }

func openBackup(ctx context.Context, url, schema string, timeout time.Duration) (drivers.Backup, error) {
	s, err := newStore(ctx, Config{URL: url, Schema: schema, Timeout: timeout, readOnly: true})
	if err != nil {
		return nil, err
	}
	version, err := migrator{s.control, s.schema}.version(ctx)
	const journalSince = 4
	if 0 < version && version < journalSince {
		err = drivers.ErrNoJournal
	}
	if err != nil || version == 0 {
		_ = s.Close() // never fails
		return nil, cmp.Or(err, fmt.Errorf("the schema %q has no tables of Troupe: check the URL and the schema", s.schema))
	}
	return backup{s}, nil
}

func (b backup) Close() error { return b.store.Close() }

// Load reads only the snapshots.
func (b backup) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	q, found := indexed(), make([]driver.History, len(queries))
	for i, query := range queries {
		q.add(`SELECT seq, checksum, name, data, origin FROM journal_snapshots WHERE cluster = $1 AND type = $2 AND entity = $3`,
			r.Cluster, r.Type, query.Entity).raw = func(values [][]byte) error {
			row := textRow{values: values}
			record := driver.Record{Seq: row.int(0), Checksum: uint32(row.int(1)), Name: string(values[2]), Data: row.bytes(3)}
			found[i] = driver.History{Head: record.Seq, Snapshot: driver.Snapshot{Record: record, Origin: row.int(4)}}
			return row.err
		}
	}
	return found, b.store.query(ctx, "load from", r.String(), q)
}

func (b backup) Reminders(ctx context.Context, r driver.TypeID, entity, from string, limit int) ([]driver.Message, error) {
	return b.store.Reminders(ctx, r, entity, from, limit)
}

// Receive leaves out reminders, and does not set Next.
func (b backup) Receive(ctx context.Context, r driver.TypeID, entities []string, now int64) (_ []driver.MessagePage, err error) {
	pages := make([]driver.MessagePage, len(entities))
	for i := 0; i < len(pages) && err == nil; i++ {
		where := newFragment(`type = $1 AND entity = $2 AND due <= $3 AND reminder = '' AND sent <> -1`, r.Type, store.EntityKey(entities[i]), now)
		pages[i].Messages, err = b.store.messagePage(ctx, r.Cluster, where, `due, id`, driver.ReceiveMessages)
	}
	return pages, err
}
