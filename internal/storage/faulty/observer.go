package faulty

import (
	"context"

	"github.com/troupe-go/troupe/store/driver"
)

// An Observer sees the journal's reads and commits, and can choose a commit's fault by its content.
type Observer interface {
	// Sending is called when a process sends a batch. Its results are as in a [Trap]; loss may be empty.
	Sending(*Conn, driver.Batch) (loss Fault, kills bool)
	// Committing is called when a batch reaches the database. accepted follows unless that refuses it.
	Committing(driver.Batch) (accepted func())
	// Loaded follows a read that has returned to its process.
	Loaded(driver.TypeID, []driver.Query)
}

type noObserver struct{}

func (noObserver) Sending(*Conn, driver.Batch) (Fault, bool) { return "", false }
func (noObserver) Committing(driver.Batch) func()            { return func() {} }
func (noObserver) Loaded(driver.TypeID, []driver.Query)      {}

func (l calls) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	found, err := l.Store.Load(ctx, r, queries)
	if err == nil {
		l.conn.db.Observer.Loaded(r, queries)
	}
	return found, err
}
