package postgres

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store/driver"
)

// timedIndex makes a timedFloor cheap to check. The other indexes only serve listing and purging.
const timedIndex = "inbox_messages_timed"

const indexRetry = 10 * time.Second

// An indexWatch completes the indexes while the store is in use, and knows which are missing and why.
type indexWatch struct {
	builder  indexBuilder
	mayBuild bool

	mu      sync.Mutex
	missing []string
	state   indexState // of the first missing index
	failure error      // of this node's last build
	since   time.Time
}

// inspect reads the state of the indexes.
func (w *indexWatch) inspect(ctx context.Context) error {
	var missing []string
	var first indexState
	for _, x := range w.builder.indexes {
		state, err := w.builder.state(ctx, x)
		if err != nil {
			return err
		}
		if state.valid {
			continue
		}
		if len(missing) == 0 {
			first = state
		}
		missing = append(missing, x.name)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.missing, w.state = missing, first
	if w.since.IsZero() {
		w.since = time.Now()
	}
	return nil
}

// complete returns when this node or another has built the missing indexes, or ctx ends.
func (w *indexWatch) complete(ctx context.Context) {
	var building sync.WaitGroup
	defer building.Wait()
	if w.mayBuild && w.incomplete() {
		building.Go(func() { w.build(ctx) })
	}
	for w.incomplete() && ctx.Err() == nil {
		wake.Sleep(ctx, indexPoll)
		_ = w.inspect(ctx) // an outage is reported by health
	}
}

func (w *indexWatch) build(ctx context.Context) {
	for w.incomplete() && ctx.Err() == nil {
		err := w.builder.buildAll(ctx)
		w.mu.Lock()
		w.failure = err
		w.mu.Unlock()
		if err == nil {
			return
		}
		wake.Sleep(ctx, indexRetry)
	}
}

func (w *indexWatch) incomplete() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.missing) > 0
}

func (w *indexWatch) has(name string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !slices.Contains(w.missing, name)
}

func (w *indexWatch) problems() []driver.Problem {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.missing) == 0 {
		return nil
	}
	p := driver.Problem{Since: w.since, Why: "listing entities is slow until these indexes are built: " + strings.Join(w.missing, ", ")}
	switch {
	case w.state.blockers != "":
		p.Why += "; the build waits for " + w.state.blockers
		p.Act = "end that transaction, unless it is a backup that will finish"
	case w.state.busy:
	case w.failure != nil:
		p.Why += "; the build has failed: " + w.failure.Error()
		p.Act = "remove the cause, or run postgres.Migrate as the owner of the schema; the build is retried"
	case !w.mayBuild:
		p.Act = "run postgres.Migrate"
	}
	return []driver.Problem{p}
}
