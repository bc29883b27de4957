//go:build linux

package main

import "github.com/jackc/pgx/v5/pgxpool"

const (
	tables = `CREATE TABLE IF NOT EXISTS accounts (id text PRIMARY KEY, cents bigint, due timestamptz);
		CREATE INDEX IF NOT EXISTS silent ON accounts (due);
		CREATE TABLE IF NOT EXISTS users (id text PRIMARY KEY, email text UNIQUE);
		CREATE TABLE IF NOT EXISTS replies (id text, key text, cents bigint, at timestamptz DEFAULT now(), PRIMARY KEY (id, key));
		CREATE INDEX IF NOT EXISTS expiry ON replies (at)`
	balanceSQL = `INSERT INTO accounts VALUES ($1, 0) ON CONFLICT (id) DO UPDATE SET cents = accounts.cents RETURNING cents`
	creditSQL  = `UPDATE accounts SET cents = cents + 1 WHERE id = $1`
)

// onSQL opens a pool with the peers' tables. join starts what the work needs, and returns its operation.
func onSQL(join func(*pgxpool.Pool) (run, stop func())) side {
	return func(url string) instance {
		config := must(pgxpool.ParseConfig(url))
		config.MaxConns = 20 // the default of DBOS, which keeps one for notifications, as River does
		db := must(pgxpool.NewWithConfig(bg, config))
		must(db.Exec(bg, tables))
		run, stop := join(db)
		return instance{
			run: run,
			balance: func(id string) (cents int64) {
				check(db.QueryRow(bg, balanceSQL, id).Scan(&cents))
				return cents
			},
			stop: func() {
				stop()
				db.Close()
			},
		}
	}
}

// statement is a side whose operation is one prepared statement.
func statement(sql string, arguments func() []any) side {
	return onSQL(func(db *pgxpool.Pool) (run, stop func()) {
		return func() { must(db.Exec(bg, sql, arguments()...)) }, func() {}
	})
}

func (p plan) sqlCommand() side {
	const sql = `WITH a AS (` + creditSQL + ` RETURNING cents) INSERT INTO replies SELECT $1, $2, cents FROM a`
	return statement(sql, func() []any { return []any{p.anyAccount(), newKey()} })
}

// sqlReadAndWrite decides in Go, as a method does. It reads the account and the key, and writes unless the account has changed.
func (p plan) sqlReadAndWrite() side {
	const read = `SELECT cents, (SELECT cents FROM replies WHERE id = $1 AND key = $2) FROM accounts WHERE id = $1`
	const write = `WITH a AS (UPDATE accounts SET cents = $3 WHERE id = $1 AND cents = $4 RETURNING cents) INSERT INTO replies SELECT $1, $2, cents FROM a`
	return onSQL(func(db *pgxpool.Pool) (run, stop func()) {
		return func() {
			for id, key, done := p.anyAccount(), newKey(), false; !done; {
				var cents int64
				var earlier *int64
				check(db.QueryRow(bg, read, id, key).Scan(&cents, &earlier))
				done = earlier != nil || must(db.Exec(bg, write, id, key, cents+1, cents)).RowsAffected() == 1
			}
		}, func() {}
	})
}

func (p plan) sqlTransfer() side {
	const sql = `WITH a AS (UPDATE accounts SET cents = cents + 1 WHERE id IN ($1, $2) RETURNING cents)
		INSERT INTO replies SELECT $1, $3, max(cents) FROM a`
	return statement(sql, func() []any {
		from, to := p.twoAccounts()
		return []any{from, to, newKey()}
	})
}

func (p plan) sqlDeadline() side {
	const sql = `UPDATE accounts SET cents = cents + 1, due = now() + interval '5 minutes' WHERE id = $1`
	return statement(sql, func() []any { return []any{p.anyAccount()} })
}

func sqlSignUp() side {
	return statement(`INSERT INTO users VALUES ($1, $2)`, func() []any { return []any{newKey(), newKey()} })
}
