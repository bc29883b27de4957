package inbox

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/transport"
)

type listedLetters struct {
	*store.Memory
	ids []int64
}

func (l *listedLetters) DeadLetters(_ context.Context, _ string, after int64, limit int) (page []driver.Message, _ error) {
	for _, id := range slices.Sorted(slices.Values(l.ids)) {
		if id > after && len(page) < limit {
			page = append(page, driver.Message{Position: driver.Position{ID: id}, Sent: now()})
		}
	}
	return page, nil
}

func TestLateCommitsAmongManyRecentDeadLettersAreFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &listedLetters{Memory: store.NewMemory()}
		for i := range int64(500) {
			db.ids = append(db.ids, 10+2*i)
		}
		n, err := troupe.Start(t.Context(), troupe.Config{Store: db, Transport: transport.NewMemory()})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Kill()
		cursor, visits := letterCursor{checkpoint: jobs.Checkpoint{Key: "test"}}, map[int64]int{}
		for pass := range 30 {
			if pass == 5 {
				db.ids = append(db.ids, 3, 501, 2000)
			}
			err := cursor.walk(Of(n), jobs.Job{}.Begin(t.Context(), n), driver.MaxPage, func(dead driver.Message) (letterAction, error) {
				visits[dead.ID]++
				return letterPassed, nil
			})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(recountEvery)
		}
		if len(visits) != len(db.ids) || visits[500] > 2 {
			t.Errorf("%d of %d dead letters were visited, and an ordinary one %d times", len(visits), len(db.ids), visits[500])
		}
	})
}
