package nodeapp

import (
	"database/sql"
	"net/url"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/ncruces/go-sqlite3/driver"

	"github.com/troupe-go/troupe/store/dsn"
)

// OpenSQL opens a database that [ParseStore] has accepted, for the application's own tables.
func OpenSQL(text string) (*sql.DB, error) {
	if path, ok := strings.CutPrefix(text, "sqlite:"); ok {
		db, err := driver.Open("file:" + url.PathEscape(path) + "?_txlock=immediate&_pragma=busy_timeout(5000)")
		if err == nil {
			db.SetMaxOpenConns(1)
		}
		return db, err
	}
	config, err := pgxpool.ParseConfig(text)
	if err != nil {
		return nil, dsn.Error(text, err)
	}
	config.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeExec // works through a transaction pooler
	const connections = 6
	db := stdlib.OpenDB(*config.ConnConfig)
	db.SetMaxOpenConns(connections)
	db.SetMaxIdleConns(connections)
	return db, nil
}
