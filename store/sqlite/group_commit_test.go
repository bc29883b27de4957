//go:build full || acceptance

package sqlite

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

func TestBatchesOfAllTypesShareATransactionButNotAFailure(t *testing.T) {
	const types = 30
	for _, failure := range []string{"ABORT", "ROLLBACK"} { // of the statement, or of the whole transaction
		ctx, path := t.Context(), filepath.Join(folder(t), "db")
		s, err := Open(ctx, Config{Path: path})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.Close() })
		writes, errs := make([]driver.Write, types), make([]error, types)
		for i := range writes {
			writes[i] = driver.Write{Ownership: tenure(1), Entity: "a", Events: []driver.Record{{Seq: 2, Name: "e"}}, Results: []driver.Result{{Key: fmt.Sprint(i)}}}
			writes[i].Ownership.Shard.Type = fmt.Sprint(i)
			errs[i] = s.Claim(ctx, writes[i].Ownership)
		}
		writes[0].After = 1
		_, err = s.db.ExecContext(ctx, `CREATE TRIGGER fail BEFORE INSERT ON journal_results WHEN NEW.key = '1' BEGIN SELECT RAISE(`+failure+`, 'no'); END;
			PRAGMA wal_checkpoint(TRUNCATE)`)
		if err := errors.Join(append(errs, err)...); err != nil {
			t.Fatal(err)
		}

		s.state <- struct{}{} // another call has the connection
		var all sync.WaitGroup
		impatient, giveUp := context.WithCancel(ctx)
		for i := range writes {
			all.Go(func() {
				errs[i] = s.Commit(map[bool]context.Context{false: ctx, true: impatient}[i == 2], driver.Batch{Writer: fmt.Sprint(i), Number: 1, Writes: writes[i : i+1]})
			})
		}
		awaitWaiting(s.commits, types)
		giveUp()
		awaitWaiting(s.commits, types-1)
		<-s.state
		all.Wait()

		for i, got := range errs {
			want := map[int]error{0: store.ErrConflict, 1: store.ErrUnknown, 2: store.ErrUnknown}[i]
			found, err := s.Load(ctx, writes[i].TypeID(), []driver.Query{{Entity: "a", Limit: 9}})
			if err != nil || !errors.Is(got, want) || (len(found[0].Events) == 1) != (want == nil) {
				t.Errorf("%s: batch %d = %v, and has stored %v, %v; want %v", failure, i, got, found, err, want)
			}
		}
		if log, err := os.Stat(path + "-wal"); err != nil || failure == "ABORT" && log.Size() > types*4096 {
			t.Errorf("the log is %v, %v; want less than a page for each batch", log, err)
		}
	}
}

func awaitWaiting(g *groupCommit, want int) {
	for n := -1; n != want; time.Sleep(time.Millisecond) {
		g.mu.Lock()
		n = len(g.waiting)
		g.mu.Unlock()
	}
}
