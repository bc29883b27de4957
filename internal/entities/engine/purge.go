package engine

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	purgeAfter    = time.Hour        // at least, from the deletion
	purgeTurn     = 10 * time.Minute // in which one node makes at most one pass over a type
	maxPurgePause = 24 * time.Hour   // after a pass that has examined many entities in vain
)

// neverPurge is the data of a deletion's snapshot that events follow. It sorts after every
// driver.PurgeTime.
var neverPurge = []byte{0xff}

// Deletion returns the write that deletes an entity which is not in memory, and whose highest sequence number is head.
// Its type must be event-sourced and have Purge, but no index and no Changes.
func Deletion(t driver.Ownership, id string, head int64) driver.Write {
	record := newRecord(head+1, tombstone, driver.PurgeTime(time.Now().Add(purgeAfter)))
	return driver.Write{
		Ownership: t, Entity: store.EntityKey(id), After: head, Prune: record.Seq,
		Snapshot: &driver.Snapshot{Record: record, Origin: record.Seq},
		Mail:     driver.Mail{Cancels: []string{driver.AllReminders}},
	}
}

// purge removes the rows of deleted entities until the node ends. The lease only avoids repeated
// work: concurrent purges are safe.
func (j *Journal) purge(db driver.Journal) {
	var at purgeCursor
	jobs.Job{Name: "purge", Every: expireEvery, Rest: 3, PerType: true}.Run(j.node, func(p *jobs.Pass) {
		p.Exclusively("troupe.purge/"+j.ring.String(), purgeTurn, func() (pause time.Duration) {
			if err := j.purgeFrom(p, db, &at); err != nil && j.ctx.Err() == nil {
				j.log.Warn("journal cleanup failed", slog.String("rows", "deleted entities"), slog.Any("error", err))
			}
			if at.after == "" {
				pause, at.kept = jobs.Interval(at.kept, 0, maxPurgePause), 0
			}
			return pause
		})
	})
}

// A purgeCursor is the progress of one pass over a type, which may take several turns.
type purgeCursor struct {
	after string
	kept  int // an estimate of the entities that were examined and not purged
}

// purgeFrom works until the end of the type or of the turn. It returns the last error.
func (j *Journal) purgeFrom(p *jobs.Pass, db driver.Journal, at *purgeCursor) (failure error) {
	for end := time.Now().Add(purgeTurn); time.Now().Before(end) && j.ctx.Err() == nil; {
		var next string
		var purged int
		err := j.counted(p.Query(func(ctx context.Context) (_ int, err error) {
			next, purged, err = db.Purge(ctx, j.ring, at.after, driver.MaxPage, time.Now())
			return purged, err
		}))
		switch {
		case driver.Refused(err):
			return err
		case err != nil:
			failure = err
			j.sleep(time.Second)
		case next == "":
			at.after = ""
			return failure
		default:
			*at = purgeCursor{next, at.kept + driver.MaxPage - purged}
		}
	}
	return failure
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
