package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/troupe-go/troupe/store/dsn"
)

const (
	sqlConns     = 6
	refusedWrite = "troupe.refusedWrite" // a key of a connection's CustomData
)

// openSQL returns the pool for the application's own tables. It converts values as sql.Open("pgx", url)
// does, and follows the writable host as the store does.
func openSQL(url string, options ...stdlib.OptionOpenDB) (*sql.DB, error) {
	config, err := pgxpool.ParseConfig(url) // also accepts the store's pool_* parameters
	if err != nil {
		return nil, dsn.Error(url, err)
	}
	conn := config.ConnConfig
	choice, err := chooseSchema("", conn.RuntimeParams)
	if err != nil {
		return nil, err
	}
	if choice.named != "" { // see isOwnSession
		conn.RuntimeParams["application_name"] = cmp.Or(conn.RuntimeParams["application_name"], "troupe-sql")
	}
	findPrimary(conn, defaultTimeout)
	if conn.DefaultQueryExecMode == pgx.QueryExecModeCacheStatement {
		// The server still tells the types of parameters, but keeps no statement, which a transaction pooler would lose.
		conn.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	}
	keepsConnection := conn.OnPgError
	conn.OnPgError = func(c *pgconn.PgConn, e *pgconn.PgError) bool {
		if e.Code == codeReadOnly {
			c.CustomData()[refusedWrite] = true
		}
		return keepsConnection(c, e)
	}
	db := stdlib.OpenDB(*conn, append(options, stdlib.OptionAfterConnect(choice.extendPath), stdlib.OptionResetSession(dropIfReadOnly))...)
	db.SetMaxOpenConns(sqlConns)
	db.SetMaxIdleConns(sqlConns)
	releaseIdle(config)
	db.SetConnMaxIdleTime(config.MaxConnIdleTime)
	return db, nil
}

// dropIfReadOnly makes database/sql replace a connection to a former primary. From PostgreSQL 14 on,
// the server reports the change with its next reply, so readers move too.
func dropIfReadOnly(_ context.Context, conn *pgx.Conn) error {
	c := conn.PgConn()
	if c.CustomData()[refusedWrite] != nil || c.ParameterStatus("default_transaction_read_only") == "on" {
		return driver.ErrBadConn
	}
	return nil
}
