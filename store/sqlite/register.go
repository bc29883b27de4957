package sqlite

import (
	"context"
	"database/sql"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ncruces/go-sqlite3/driver"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/storage/storecopy"
	"github.com/troupe-go/troupe/store"
	storedriver "github.com/troupe-go/troupe/store/driver"
)

// Importing this package lets package app open sqlite:FILE.
func init() {
	drivers.Stores["sqlite"] = drivers.Store{
		Open: openURL, NewName: newName, OpenBackup: openBackup, OpenExisting: openExisting, OpenSQL: openSQL, OpenSource: openCopySource, Clusters: clusterNames,
		OpenReader: func(ctx context.Context, url, _ string, _ time.Duration) (storecopy.Reader, error) {
			return openCopySource(ctx, url)
		},
	}
}

func openURL(ctx context.Context, text string) (store.Store, error) {
	return Open(ctx, Config{Path: strings.TrimPrefix(text, "sqlite:")})
}

// newName leaves out a directory that exists.
func newName(_ context.Context, text string, matches func(string) bool) (string, error) {
	name := strings.TrimPrefix(text, "sqlite:")
	_, missing := os.Stat(name)
	if _, err := os.Stat(filepath.Dir(name)); err == nil {
		name = filepath.Base(name)
	}
	if missing == nil || !matches(name) {
		return "", nil
	}
	return name, nil
}

func openExisting(ctx context.Context, text string) (store.Store, error) {
	file, err := openCopySource(ctx, text) // only reads
	if err != nil {
		return nil, err
	}
	if err := file.Close(); err != nil {
		return nil, err
	}
	if file.(*copySource).version < len(steps()) {
		return nil, drivers.ErrNotMigrated
	}
	return openURL(ctx, text)
}

func openSQL(text string) (*sql.DB, error) {
	db, err := driver.Open("file:" + url.PathEscape(strings.TrimPrefix(text, "sqlite:")) + "?_txlock=immediate&_pragma=busy_timeout(5000)")
	if err == nil {
		db.SetMaxOpenConns(1)
	}
	return db, err
}

func clusterNames(ctx context.Context, db store.Store, limit int) (names []string, err error) {
	err = db.(*Store).session(ctx, "list the clusters", storedriver.TypeID{}, true, func(q *session) {
		var name string
		names = collect(q, `SELECT name FROM clusters ORDER BY name LIMIT ?1`, []any{limit}, &name, &name)
	})
	return names, err
}
