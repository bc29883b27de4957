package builds

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	longestPause = time.Minute
	storeTimeout = 10 * time.Second
	maxNamed     = 10 // dropped fields and types in a warning
)

// A writer stores the builds of one node. It belongs to the goroutine of [Recorder.run].
type writer struct {
	Store
	node int64
	log  *slog.Logger

	before        *View             // the catalog before this node's first write; nil until it is read
	previous      map[string]*Build // the current builds of the service in before, by ID; nil once they are compared
	isProvisional bool              // the node's entry was made while it may still have been joining types
	warned        map[string]bool
	hasFailed     bool
}

// recordPatiently retries until the store accepts or refuses the build, or the node ends.
func (w *writer) recordPatiently(ctx context.Context, b *Build) error {
	for pause := firstPause; ; pause = timing.Double(pause, longestPause) {
		err := w.record(ctx, b)
		switch {
		case errors.Is(err, store.ErrConflict): // other nodes are starting too
		case err == nil || driver.Refused(err):
			return err
		case pause > time.Second: // a brief failure needs no attention
			w.logFailure(ctx, err)
		}
		if !wake.Sleep(ctx, pause+rand.N(pause)) {
			return ctx.Err()
		}
	}
}

// record stores the build before its entry, so that a listed build can be loaded.
func (w *writer) record(ctx context.Context, b *Build) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	id := b.ID()
	if err := w.save(ctx, id, b); err != nil {
		return err
	}
	v, err := w.View(ctx)
	if err == nil && w.before == nil {
		err = w.loadPrevious(ctx, v, b)
	}
	if err == nil {
		s := start{node: w.node, id: id, service: b.Service, at: time.Now(), isCorrection: w.isProvisional}
		err = w.replace(ctx, v, v.with(s, v.Live))
	}
	w.isProvisional = w.isProvisional || err == nil
	return err
}

func (w *writer) loadPrevious(ctx context.Context, v View, b *Build) error {
	previous, id := map[string]*Build{}, b.ID()
	for _, e := range v.Current(v.Live, func(e Entry) bool { return e.Service.Is(b.Service) }) {
		if e.ID == id {
			continue
		}
		old, err := w.Load(ctx, e.ID)
		if err != nil {
			return err
		} else if old != nil {
			previous[e.ID] = old
		}
	}
	w.before, w.previous, w.warned = &v, previous, map[string]bool{}
	return nil
}

// warnOfDropped names the stored fields and the types of the previous builds that b lacks, each only once.
// Unless b isComplete, it leaves out what a further Join could still make up for, or show to be a rollback.
func (w *writer) warnOfDropped(b *Build, isComplete bool) {
	var dropped []string
	own, _ := w.before.Find(b.ID())
	for _, e := range w.before.Entries {
		if w.previous[e.ID] == nil {
			continue
		}
		isRollback := w.before.IsRollback(own.ID, e)
		// A restart drops no type: either the first start has warned of it, or it belongs to another mode.
		isNewPair := own.Known < e.Number
		for _, c := range b.Changes(w.previous[e.ID], isRollback) {
			dropsField := c.Key != "" && (isComplete || !c.IsReversible)
			dropsType := c.IsType && isComplete && isNewPair && !w.mayBeOfAnotherMode(b, w.previous[e.ID], c.Type)
			isUndone := isRollback && c.IsReversible
			if what := c.Type + ": " + c.Subject; (dropsField || dropsType) && !isUndone && !w.warned[what] {
				w.warned[what], dropped = true, append(dropped, what)
			}
		}
	}
	if len(dropped) > 0 {
		w.log.Warn("this build drops stored fields or types that the previous build declared", slog.String("dropped", printable.List(dropped, maxNamed)),
			slog.String("advice", "nothing is wrong if they have no data; a save that would erase such a field is refused"))
	}
}

// mayBeOfAnotherMode reports whether the program may still host a type of old that b lacks, in another mode.
func (w *writer) mayBeOfAnotherMode(b, old *Build, typ string) bool {
	for _, other := range w.previous {
		if !other.Hosts(typ) { // there are several only if they all run
			return true
		}
	}
	return len(b.Added(old)) > 0 && !b.Renames(old, typ)
}

// logFailure logs only the first failure, and none that the node's end has caused.
func (w *writer) logFailure(ctx context.Context, err error) {
	if !w.hasFailed && ctx.Err() == nil {
		w.hasFailed = true
		w.log.Warn("this build's declarations are not recorded, so the next build cannot be compared with them", slog.Any("error", err))
	}
}
