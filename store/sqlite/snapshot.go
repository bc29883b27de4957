package sqlite

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/driver"
)

// A snapshot is a transaction that reads a file without changing it or its WAL.
type snapshot struct {
	db          *sql.DB
	tx          *sql.Tx
	path        string
	stamps      stamps
	dataVersion int64
}

// utf8Collation sorts text as Go does, in a file of any encoding.
const utf8Collation = "troupe_utf8"

// stamps have the size and the time of the last write of a file, its WAL and its rollback journal.
// A file that is missing or empty has zeros.
type stamps [3]struct{ size, written int64 }

func stampsOf(path string) (all stamps, err error) {
	for i, suffix := range [...]string{"", "-wal", "-journal"} {
		info, err := os.Stat(path + suffix)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return all, err
		}
		if err == nil && info.Size() > 0 {
			all[i].size, all[i].written = info.Size(), info.ModTime().UnixNano()
		}
	}
	return all, nil
}

func openSnapshot(ctx context.Context, path string) (*snapshot, error) {
	clock, err := machine()
	if err != nil {
		return nil, err
	}
	s := new(snapshot)
	s.path, err = filepath.EvalSymlinks(path) // the WAL is beside the real file
	if err == nil {
		s.path, err = filepath.Abs(s.path)
	}
	if err == nil {
		s.stamps, err = stampsOf(s.path)
	}
	if err == nil {
		ensureTempDir(s.path)
		s.db, err = driver.Open(fileURL(s.path, s.stamps.readOptions()), func(conn *sqlite3.Conn) error {
			return errors.Join(clock.register(conn), conn.CreateCollation(utf8Collation, bytes.Compare))
		})
	}
	if err != nil {
		return nil, err
	}
	s.db.SetMaxOpenConns(1) // data_version belongs to a connection
	s.tx, err = s.db.BeginTx(context.WithoutCancel(ctx), nil)
	if err == nil {
		err = s.tx.QueryRowContext(ctx, `PRAGMA data_version`).Scan(&s.dataVersion)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// readOptions opens a file that has all its commits as immutable. Otherwise SQLite would create the
// -wal and -shm files, which fails in a read-only directory and leaves them with the wrong owner.
func (s stamps) readOptions() url.Values {
	options := url.Values{"mode": {"ro"}, "_pragma": {"busy_timeout(5000)"}}
	if s[1].size == 0 && s[2].size == 0 {
		options.Set("immutable", "1")
	}
	return options
}

// CheckUnchanged needs the stamps for an immutable file, and data_version because their times are coarse.
func (s *snapshot) CheckUnchanged(ctx context.Context) error {
	_ = s.tx.Rollback() // it has only read
	now, err := stampsOf(s.path)
	version := s.dataVersion
	if err == nil && now == s.stamps {
		err = s.db.QueryRowContext(ctx, `PRAGMA data_version`).Scan(&version)
	}
	switch {
	case err != nil:
		return fmt.Errorf("check %s for changes: %w", s.path, err)
	case now != s.stamps || version != s.dataVersion:
		return fmt.Errorf("%s was changed during the copy: stop all nodes, and every other program that writes to it", s.path)
	}
	return nil
}

func (s *snapshot) Close() error {
	if s.tx != nil {
		_ = s.tx.Rollback() // it has only read
	}
	return s.db.Close()
}
