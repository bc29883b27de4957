package runentity

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/basics/wake"
)

// openWithin is how long an execution waits for the commit that creates its run, before it asks the entity.
const openWithin = time.Second

// An Opening passes a new run's history from the commit that creates it to its first execution, which then
// need not call the entity.
type Opening struct {
	reply chan Reply // of capacity 1; the zero reply means that the run was not new
	At    int64

	// Transaction is nil unless the commit waits for the execution's first calls. Its first reply has the history.
	Transaction *Transaction
}

// Openings has those that an execution still waits for, by the run's ID.
type Openings struct{ byID syncmap.Map }

func (all *Openings) add(id string, at int64, t *Transaction) *Opening {
	o := &Opening{reply: make(chan Reply, 1), At: at, Transaction: t}
	all.byID.Store(id, o)
	return o
}

// abort ends the wait for a commit that the store has refused, because the run exists or its transaction has failed.
// It returns nil if there is none.
func (all *Openings) abort(id string) *Opening {
	found, _ := all.byID.LoadAndDelete(id)
	o, waiting := found.(*Opening)
	if waiting {
		o.complete(Reply{})
	}
	return o
}

func (o *Opening) complete(n Reply) { wake.Offer(o.reply, n) }

// Await returns a reply that is not held if the execution must claim the run.
func (all *Openings) Await(ctx context.Context, id string, o *Opening) (n Reply) {
	defer all.byID.CompareAndDelete(id, o)
	select {
	case n = <-o.reply:
	case <-time.After(openWithin):
	case <-ctx.Done():
	}
	return n
}
