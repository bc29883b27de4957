package workflow

import (
	"context"
	"sync"
	"time"
)

// openWithin is how long an execution waits for the commit that creates its run, before it asks the entity.
const openWithin = time.Second

// An opening passes a new run's history from the commit that creates it to its first execution, which then
// need not call the entity.
type opening struct {
	news chan news // of capacity 1; the zero news means that the run was not new
	at   int64
}

// openings has those that an execution still waits for, by the run's ID.
type openings struct{ byID sync.Map }

func (all *openings) add(id string, at int64) *opening {
	o := &opening{make(chan news, 1), at}
	all.byID.Store(id, o)
	return o
}

// abort ends the wait for a commit that the store has refused, because the run exists.
func (all *openings) abort(id string) {
	if o, waiting := all.byID.LoadAndDelete(id); waiting {
		o.(*opening).complete(news{})
	}
}

func (o *opening) complete(n news) {
	select {
	case o.news <- n:
	default:
	}
}

// await returns news that is not held if the execution must claim the run.
func (all *openings) await(ctx context.Context, id string, o *opening) (n news) {
	defer all.byID.CompareAndDelete(id, o)
	overdue := time.NewTimer(openWithin)
	defer overdue.Stop()
	select {
	case n = <-o.news:
	case <-overdue.C:
	case <-ctx.Done():
	}
	return n
}
