package engine

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/store"
)

const (
	purgeAfter = time.Hour        // at least, from the deletion
	purgeTurn  = 10 * time.Minute // in which one node makes at most one pass over a type
	purgePause = 3                // after each batch, as a multiple of its duration
)

// neverPurge is the data of a deletion's snapshot that events follow. It sorts after every
// store.PurgeTime.
var neverPurge = []byte{0xff}

// purge removes the rows of deleted entities until the node ends. The lease only avoids repeated
// work: concurrent purges are safe.
func (j *Journal) purge(db store.Purger) {
	for after := ""; j.awaitChore(expireEvery); {
		ctx, cancel := context.WithTimeout(j.ctx, storeTimeout)
		_, err := j.node.Store().Acquire(ctx, "troupe.purge/"+j.ring.String(), rand.Text(), purgeTurn)
		if cancel(); err == nil {
			after, err = j.purgeFrom(db, after)
		}
		if _, held := errors.AsType[*store.HeldError](err); err != nil && !held && j.ctx.Err() == nil {
			j.log.Warn("journal cleanup failed", slog.String("rows", "deleted entities"), slog.Any("error", err))
		}
	}
}

// purgeFrom works until the end of the type or of the turn. It returns where to continue, and the
// last error.
func (j *Journal) purgeFrom(db store.Purger, after string) (_ string, failure error) {
	for end := time.Now().Add(purgeTurn); time.Now().Before(end); {
		began, next := time.Now(), ""
		err := j.request(func(ctx context.Context) (err error) {
			next, _, err = db.Purge(ctx, j.ring, after, store.MaxPage, began)
			return err
		})
		pause := purgePause * time.Since(began)
		if err != nil {
			failure, pause = err, max(pause, time.Second)
		} else {
			after = next
		}
		if err == nil && next == "" || store.Refused(err) || !j.sleep(pause) {
			break
		}
	}
	return after, failure
}

// refusal returns the outcome of a commit that the store answered with err, or nil if it must be
// sent again. A purge may remove a deleted entity while that is in memory. Its next write then needs
// nothing that was stored, and is repeated as that of a new entity.
func (c *commit) refusal(err error) error {
	switch conflict := errors.Is(err, store.ErrConflict); {
	case conflict && c.purged != nil:
		return c.purged // something is stored, so the database has lost commits
	case conflict && c.followsDeletion && errors.Is(err, store.ErrRewound):
		c.purged, c.write.After = err, 0
		return nil
	}
	return err
}
