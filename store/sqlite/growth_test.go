package sqlite

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ncruces/go-sqlite3/driver"

	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	storedriver "github.com/troupe-go/troupe/store/driver"
)

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestWALShrinksAfterALongReader(t *testing.T) {
	tier.Need(t, tier.Full)
	ctx, path := t.Context(), filepath.Join(folder(t), "wal.db")
	s, err := Open(ctx, Config{Path: path})
	succeed(t, err)
	defer s.Close()
	var at store.Revision
	sizeAfter := func(writes, bytes int) int64 {
		for range writes {
			value := make([]byte, bytes)
			for i := range value {
				value[i] = byte(at)
			}
			at, err = s.Put(ctx, tenure(1), "k", at, value)
			succeed(t, err)
		}
		info, err := os.Stat(path + "-wal")
		succeed(t, err)
		return info.Size()
	}
	db, err := driver.Open(source(path, time.Second))
	succeed(t, err)
	defer db.Close()
	reader, err := db.Conn(ctx)
	succeed(t, err)
	defer reader.Close()
	_, err = reader.ExecContext(ctx, `BEGIN DEFERRED; SELECT count(*) FROM state`)
	succeed(t, err)
	grown := sizeAfter(24, storedriver.MaxValue)
	_, err = reader.ExecContext(ctx, `COMMIT`)
	succeed(t, err)
	if size := sizeAfter(3, 10); grown < 2*walLimit || size > walLimit {
		t.Errorf("the WAL had %d bytes during the read and has %d after it, want at most %d", grown, size, walLimit)
	}
}

func TestMigrationCountsStoredMessages(t *testing.T) {
	ctx, c := t.Context(), Config{Path: filepath.Join(folder(t), "old.db")}
	s, err := Open(ctx, c)
	succeed(t, err)
	m := storedriver.Message{Type: "t", Entity: "a", Data: []byte("abc")}
	b := storedriver.MessageBatch{
		TypeID: storedriver.TypeID{Cluster: "c", Type: "t"}, Writer: "w", Number: 1,
		Limit: storedriver.Backlog{Messages: 3, Bytes: 100}, Messages: []storedriver.Message{m, m},
	}
	succeed(t, s.Enqueue(ctx, b))
	downTo(t, s, 6)
	succeed(t, s.Close())
	s, err = Open(ctx, c)
	succeed(t, err)
	defer s.Close()
	b.Number++
	if refused, _ := errors.AsType[storedriver.Refusals](s.Enqueue(ctx, b)); len(refused) != 1 || !errors.Is(refused[1], store.ErrBacklog) {
		t.Errorf("Enqueue of a third and a fourth message = %v, want the fourth refused", refused)
	}
}
