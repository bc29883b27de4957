package storetest

import (
	"errors"
	"testing"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

func (j *journalTest) backUp() (restore func()) {
	optional[driver.Witness](j)
	if j.Backup == nil {
		j.t.Skip("the harness has no Backup")
	}
	return j.Backup(j.t)
}

// batch returns a batch that has the first event of an entity.
func (j *journalTest) batch(writer string, number, previous int64, entity string) driver.Batch {
	return driver.Batch{Writer: writer, Number: number, Previous: previous, Writes: []driver.Write{j.write(entity, 0, 1)}}
}

func (j *journalTest) wantApplied(b driver.Batch) {
	j.t.Helper()
	j.equal(j.Commit(wait(j.t), b), nil)
}

// wantRewound checks that err reports a loss, and that the writer's last batch still shows it.
func (j *journalTest) wantRewound(err error, writer string, last int64) {
	j.t.Helper()
	if !errors.Is(err, store.ErrRewound) {
		j.t.Fatalf("the batch after a lost one: %v; want %v", err, store.ErrRewound)
	}
	got, err := optional[driver.Witness](j).LastBatch(wait(j.t), writer)
	j.equal([]any{got, err}, []any{last, nil})
}

func testCommitAfterLoss(t *testing.T, j *journalTest) {
	j.wantApplied(j.batch("w", 1, 0, "a"))
	restore := j.backUp()
	j.wantApplied(j.batch("w", 2, 1, "b"))
	restore()
	j.wantRewound(j.Commit(wait(t), j.batch("w", 3, 2, "c")), "w", 1)
	j.wantEvents(0, "1:a1")
	j.wantApplied(j.batch("w.1", 4, 0, "c"))
	j.wantEvents(0, "1:a1 2:c1")
}

func testCommitAfterTotalLoss(t *testing.T, j *journalTest) {
	restore := j.backUp()
	j.wantApplied(j.batch("w", 1, 0, "a"))
	restore()
	j.wantRewound(j.Commit(wait(t), j.batch("w", 2, 1, "b")), "w", 0)
	j.wantEvents(0, "")
}

func testAbandonAfterLoss(t *testing.T, j *journalTest) {
	db := j.Store
	j.wantApplied(j.batch("w", 1, 0, "a"))
	restore := j.backUp()
	j.wantApplied(j.batch("w", 2, 1, "b"))
	restore()
	applied, err := db.Abandon(wait(t), j.batch("w", 3, 2, "c"))
	j.equal([]bool{applied, errors.Is(err, store.ErrRewound)}, []bool{false, true})
	j.wantEvents(0, "1:a1")
}

// testRestoreWithoutLoss checks that neither a refused batch nor a repeated one looks like a loss.
func testRestoreWithoutLoss(t *testing.T, j *journalTest) {
	j.wantApplied(j.batch("w", 1, 0, "a"))
	restore := j.backUp()
	j.equal(errors.Is(j.Commit(wait(t), j.batch("w", 2, 1, "a")), store.ErrConflict), true)
	restore()
	for range 2 {
		j.wantApplied(j.batch("w", 3, 1, "b"))
	}
	j.wantEvents(0, "1:a1 2:b1")
}
