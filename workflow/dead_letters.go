package workflow

import (
	"context"
	"errors"

	"github.com/troupe-go/troupe/store"
)

// discardDeadLetters deletes a run's dead letters, which have its refused signals.
func (m mail) discardDeadLetters(ctx context.Context, id string) error {
	db, cluster := m.node.Store().(store.Inbox), m.node.Name()
	counts, err := db.CountDeadLetters(ctx, cluster)
	for after := int64(0); err == nil && counts[m.typ] > 0; {
		var page []store.Message
		page, err = db.DeadLetters(ctx, cluster, after, store.MaxPage)
		if len(page) == 0 {
			break
		}
		for _, dead := range page {
			after = dead.ID
			if dead.Type == m.typ && dead.Entity == id {
				_, failed := db.RemoveDeadLetter(ctx, cluster, dead.ID, false, now())
				err = errors.Join(err, failed)
			}
		}
	}
	return err
}
