package faulty

import (
	"context"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// calls is the store of a connection. It adds the remaining methods of a memory store.
type calls struct {
	Store
	conn *Conn
}

func (l calls) Commit(ctx context.Context, b driver.Batch) error {
	return l.conn.send(ctx, Commit, b, l.conn.db.Commit)
}

func (l calls) CommitAll(ctx context.Context, b driver.Batch) error {
	return l.conn.send(ctx, Transaction, b, l.conn.db.CommitAll)
}

func (calls) Close() error { return nil }

func (l calls) LastBatch(ctx context.Context, writer string) (int64, error) {
	return get(ctx, l.Store, Read, func(ctx context.Context, _ store.Store) (int64, error) { return l.conn.db.LastBatch(ctx, writer) })
}

func (l calls) EventTimes(ctx context.Context, r driver.TypeID, at []driver.Offset) ([]driver.EventTime, error) {
	return get(ctx, l.Store, Read, func(ctx context.Context, _ store.Store) ([]driver.EventTime, error) {
		return l.conn.db.EventTimes(ctx, r, at)
	})
}

// Exchange springs no trap, since a trap is meant for the few writes that hold data.
func (l calls) Exchange(ctx context.Context, mailbox, cursor string, out map[string][]byte) ([][]byte, string, error) {
	p, err := get(ctx, l.Store, exchange, func(ctx context.Context, _ store.Store) (pair[[][]byte, string], error) {
		return pairOf(l.conn.db.Exchange(ctx, mailbox, cursor, out))
	})
	return p.first, p.second, err
}
