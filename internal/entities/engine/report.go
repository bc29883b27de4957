package engine

import (
	"context"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	reportAfter = time.Second
	vacuumEvery = 5 * time.Second
)

// blocked lists the overdue commits: each isolated one, and the oldest of each shared writer.
func (c *committer) blocked(typ string) (all []observe.BlockedCommit) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, w := range c.writers() {
		for i, one := range slices.Concat(w.flying, w.waiting) {
			if time.Since(one.since) < reportAfter {
				continue
			}
			b := observe.BlockedCommit{Type: typ, Entity: one.write.Entity, Since: one.since, Err: one.cause}
			if i < len(w.flying) && w.failure != nil {
				b.Err = w.failure
			}
			if w.isShared() {
				b.Others = len(w.flying) + len(w.waiting) - 1
				all = append(all, b)
				break
			}
			all = append(all, b)
		}
	}
	return all
}

// watchVacuum follows the database's oldest transaction. One journal of a node runs it.
func (j *Journal) watchVacuum(db driver.Vacuumed) {
	var last driver.OldTransaction
	jobs.Job{Name: "old_transactions", Every: vacuumEvery}.Run(j.node, func(p *jobs.Pass) {
		var oldest driver.OldTransaction
		err := p.Query(func(ctx context.Context) (_ int, err error) { // an outage is reported by those whom it delays
			oldest, err = db.OldestTransaction(ctx)
			return 0, err
		})
		if oldest.Name != "" && oldest.Began.IsZero() {
			if oldest.Began = time.Now(); oldest.Name == last.Name {
				oldest.Began = last.Began
			}
		}
		if err == nil { // a failed query does not show that the transaction has ended
			last = oldest
		}
		j.observed.SetOldestTransaction(oldest.Name, oldest.Began)
	})
}
