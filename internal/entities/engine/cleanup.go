package engine

import (
	"context"
	"log/slog"
	"time"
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

// expire periodically deletes rows that are no longer needed.
func (j *Journal) expire(what string, remove remover) {
	for j.awaitChore(expireEvery) {
		if err := j.removeAll(remove); err != nil {
			j.log.Warn("journal cleanup failed", slog.String("rows", what), slog.Any("error", err))
		}
	}
}

func (j *Journal) removeAll(remove remover) error {
	for limit := minCleanup; ; {
		began, deleted := time.Now(), 0
		err := j.request(func(ctx context.Context) (err error) {
			deleted, err = remove(ctx, limit)
			return err
		})
		if err != nil || deleted < limit {
			return err
		}
		limit = nextCleanup(limit, time.Since(began))
	}
}

// nextCleanup returns the limit that follows a full transaction. One that is slow with few rows has
// a fixed cost, such as a distant standby, which smaller ones would only pay more often.
func nextCleanup(limit int, took time.Duration) int {
	switch {
	case took < cleanupTime:
		return min(2*limit, maxCleanup)
	case took > 4*cleanupTime:
		return max(limit/2, minCleanup)
	}
	return limit
}
