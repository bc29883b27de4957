package faulty

import (
	"context"

	"github.com/troupe-go/troupe/store"
)

// An Observer sees the journal's reads and commits, and can choose a commit's fault by its content.
type Observer interface {
	// Sending is called when a process sends a batch. Its results are as in a [Trap]; loss may be empty.
	Sending(*Conn, store.Batch) (loss Fault, kills bool)
	// Committing is called when a batch reaches the database. accepted follows unless that refuses it.
	Committing(store.Batch) (accepted func())
	// Loaded follows a read that has returned to its process.
	Loaded(store.Ring, []store.Query)
}

type noObserver struct{}

func (noObserver) Sending(*Conn, store.Batch) (Fault, bool) { return "", false }
func (noObserver) Committing(store.Batch) func()            { return func() {} }
func (noObserver) Loaded(store.Ring, []store.Query)         {}

func (l calls) Load(ctx context.Context, r store.Ring, queries []store.Query) ([]store.History, error) {
	found, err := l.Store.Load(ctx, r, queries)
	if err == nil {
		l.conn.db.Observer.Loaded(r, queries)
	}
	return found, err
}
