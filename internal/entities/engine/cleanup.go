package engine

import (
	"context"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/internal/storage/jobs"
)

// A row has from a few bytes to a megabyte, so the number that one transaction deletes adapts to the
// time that it takes.
const (
	minCleanup  = 16
	maxCleanup  = 5000
	cleanupTime = 250 * time.Millisecond
)

// A remover deletes up to limit rows, and returns their number.
type remover func(ctx context.Context, limit int) (int, error)

// expire periodically deletes rows that are no longer needed. It may work half of the time, to keep up with the commands.
func (j *Journal) expire(job string, remove remover) {
	jobs.Job{Name: job, Every: expireEvery, Rest: 1, PerType: true}.Run(j.node, func(p *jobs.Pass) {
		if err := j.removeAll(p, remove); err != nil && j.ctx.Err() == nil {
			j.log.Warn("journal cleanup failed", slog.String("rows", job), slog.Any("error", err))
		}
	})
}

func (j *Journal) removeAll(p *jobs.Pass, remove remover) error {
	for limit, fastest := minCleanup, storeTimeout; ; {
		var began time.Time
		var deleted int
		err := j.counted(p.Query(func(ctx context.Context) (_ int, err error) {
			began = time.Now()
			deleted, err = remove(ctx, limit)
			return deleted, err
		}))
		if err != nil || deleted < limit {
			return err
		}
		took := time.Since(began)
		fastest = min(fastest, took)
		limit = nextCleanup(limit, took, fastest)
	}
}

// nextCleanup returns the limit that follows a full transaction. The fastest one of a pass shows the fixed cost, such
// as that of a distant standby, which smaller ones would only pay more often. So only the time beyond it counts.
func nextCleanup(limit int, took, fastest time.Duration) int {
	switch forRows := took - fastest; {
	case forRows < max(cleanupTime, min(fastest, 4*cleanupTime)):
		return min(2*limit, maxCleanup)
	case forRows > 4*cleanupTime:
		return max(limit/2, minCleanup)
	}
	return limit
}
