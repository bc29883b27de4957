package sqlite

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A backup reads single entities from a file that it does not change. Its queries must work with the
// tables of every release. It implements [drivers.Backup].
type backup struct{ *snapshot }

func openBackup(ctx context.Context, url, _ string, _ time.Duration) (drivers.Backup, error) {
	source, err := openCopySource(ctx, url)
	if err != nil {
		return nil, err
	}
	file := source.(*copySource)
	if !slices.Contains(file.tables, "journal_snapshots") {
		return nil, errors.Join(drivers.ErrNoJournal, file.Close())
	}
	return backup{file.snapshot}, nil
}

// Load reads only the snapshots.
func (b backup) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) (found []driver.History, err error) {
	found = make([]driver.History, len(queries))
	for i := 0; i < len(found) && err == nil; i++ {
		h := &found[i]
		err = eachRow(ctx, b.tx, `SELECT `+recordColumns+`, origin FROM journal_snapshots`+ofEntity, []any{r.Cluster, r.Type, queries[i].Entity},
			recordFields(&h.Snapshot.Record, &h.Snapshot.Origin), func() error { return nil })
		h.Head = h.Snapshot.Seq
	}
	return found, err
}

func (b backup) Reminders(ctx context.Context, r driver.TypeID, entity, from string, limit int) ([]driver.Message, error) {
	return b.messages(ctx, r, entity, `reminder <> '' AND reminder >= ?4 ORDER BY reminder`, from, limit)
}

// Receive leaves out reminders, and does not set Next.
func (b backup) Receive(ctx context.Context, r driver.TypeID, entities []string, now int64) (pages []driver.MessagePage, err error) {
	pages = make([]driver.MessagePage, len(entities))
	for i := 0; i < len(pages) && err == nil; i++ {
		pages[i].Messages, err = b.messages(ctx, r, entities[i], `reminder = '' AND due <= ?4 ORDER BY due, id`, now, driver.ReceiveMessages)
	}
	return pages, err
}

// messages reads those of an entity that match a condition, in which ?4 is the bound.
func (b backup) messages(ctx context.Context, r driver.TypeID, entity, condition string, bound any, limit int) ([]driver.Message, error) {
	var m driver.Message
	query := `SELECT id, ` + messageColumns + ` FROM inbox_messages` + ofEntity + ` AND ` + condition + ` LIMIT ?5`
	return allRows(ctx, b.tx, query, []any{r.Cluster, r.Type, store.EntityKey(entity), bound, limit}, &m, messageFields(&m)...)
}
