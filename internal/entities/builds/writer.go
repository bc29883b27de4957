package builds

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	longestPause = time.Minute
	storeTimeout = 10 * time.Second
)

// A writer stores the builds of one node. It belongs to the goroutine of [Recorder.run].
type writer struct {
	Store
	node int64
	log  *slog.Logger

	isProvisional bool // the node's entry was made while it may still have been joining types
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
	if err == nil {
		s := start{node: w.node, id: id, service: b.Service, at: time.Now(), isCorrection: w.isProvisional}
		err = w.replace(ctx, v, v.with(s, v.Live))
	}
	w.isProvisional = w.isProvisional || err == nil
	return err
}

// logFailure logs only the first failure, and none that the node's end has caused.
func (w *writer) logFailure(ctx context.Context, err error) {
	if !w.hasFailed && ctx.Err() == nil {
		w.hasFailed = true
		w.log.Warn("this build's declarations are not recorded, so the next build cannot be compared with them", slog.Any("error", err))
	}
}
