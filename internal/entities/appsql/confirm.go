package appsql

import (
	"context"
	"database/sql/driver"
	"fmt"
	"reflect"

	"github.com/troupe-go/troupe/internal/storage/drivers"
)

// Durable is an expression that makes a transaction of PostgreSQL wait for the disk and for the synchronous
// standbys, whatever the session's default. Only remote_apply is stronger than on.
const Durable = `set_config('synchronous_commit',
	CASE current_setting('synchronous_commit') WHEN 'remote_apply' THEN 'remote_apply' ELSE 'on' END, true)`

// Replicated is an expression that is true if the server has synchronous standbys.
const Replicated = `current_setting('synchronous_standby_names') <> ''`

// confirmation checks a condition, and writes to the log so that its commit waits for all that it has seen.
// A logical message needs no table, grant or lock. Any role may count the standbys that are connected.
const confirmation = `DO $$ BEGIN
	IF NOT (` + Replicated + ` OR current_setting('synchronous_commit') = 'off') THEN RETURN; END IF;
	IF ` + Replicated + ` AND NOT EXISTS (SELECT FROM pg_stat_get_wal_senders()) THEN
		RAISE 'no synchronous standby is connected';
	END IF;
	IF NOT (%s) THEN RAISE 'the rows have changed, as after a failover'; END IF;
	PERFORM ` + Durable + `, set_config('client_min_messages', 'warning', true), pg_logical_emit_message(true, 'troupe', ''::text);
END $$`

// Confirm returns nil only if a failover cannot undo what the caller has read or written; see
// "Reads wait for the standby" in docs/design/postgresql.md. condition says that in SQL. It is
// checked again, because this transaction may run on another server.
func (db DB) Confirm(ctx context.Context, condition string) error {
	if !db.Postgres {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	err := Repeat(ctx, func() error { return db.execReplicated(ctx, fmt.Sprintf(confirmation, condition)) })
	if err != nil {
		return fmt.Errorf("confirm that the commit is durable: %w", err)
	}
	return nil
}

// Bytes returns a literal of type bytea for the condition of Confirm.
func Bytes(value []byte) string { return fmt.Sprintf(`decode('%x', 'hex')`, value) }

// Text returns a literal of type text for the condition of Confirm.
func Text(value string) string {
	return `convert_from(` + Bytes([]byte(value)) + `, pg_client_encoding())`
}

// uncheckedDriver refuses a pool on which a cancelled wait for a standby looks like a confirmed commit.
const uncheckedDriver = "the database has synchronous standbys, and this driver cannot see a cancelled wait for one, " +
	"so a failover could undo a confirmed commit: use the driver of pgx v5, and import sqlstep/pgxstep, outbox/pgxoutbox or store/postgres"

// refuseStandbys fails if the server has synchronous standbys.
const refuseStandbys = `DO $$ BEGIN IF ` + Replicated + ` THEN RAISE '` + uncheckedDriver + `'; END IF; END $$`

// CheckDriver returns an error if Confirm cannot work with the pool's driver.
func (db DB) CheckDriver(ctx context.Context) error {
	if !db.Postgres {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	available, err := db.withAdapter(ctx, func(drivers.ReplicatedExec) error { return nil })
	if err != nil || available {
		return err
	}
	if _, err := db.ExecContext(ctx, refuseStandbys); err != nil {
		return fmt.Errorf("check the driver %T: %w", db.Driver(), err)
	}
	return nil
}

// execReplicated executes a statement, and fails if the commit's wait for a standby is cancelled. Without an adapter it
// fails if the server has standbys, which may have been added since CheckDriver.
func (db DB) execReplicated(ctx context.Context, statement string) error {
	available, err := db.withAdapter(ctx, func(exec drivers.ReplicatedExec) error { return exec(ctx, statement) })
	if err == nil && !available {
		_, err = db.ExecContext(ctx, refuseStandbys)
		if err == nil {
			_, err = db.ExecContext(ctx, statement)
		}
	}
	if err != nil {
		return err
	}
	return ctx.Err() // a driver may have cancelled the wait itself
}

// withAdapter calls f on a connection of the pool, if the program links an adapter for its driver.
func (db DB) withAdapter(ctx context.Context, f func(drivers.ReplicatedExec) error) (available bool, _ error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return false, err
	}
	defer func() { _ = conn.Close() }() // fails only if it is closed
	err = conn.Raw(func(driverConn any) error {
		exec := drivers.ReplicatedExecOf(unwrap(driverConn))
		available = exec != nil
		if !available {
			return nil
		}
		return f(exec)
	})
	return available, err
}

// unwrap returns the connection inside wrappers that embed a driver.Conn, as those for tracing do. They share no
// method for that, so it takes reflection.
func unwrap(conn any) any {
	wrapper := reflect.Indirect(reflect.ValueOf(conn))
	if wrapper.Kind() != reflect.Struct {
		return conn
	}
	inner := wrapper.FieldByName("Conn")
	if !inner.IsValid() || inner.Type() != reflect.TypeFor[driver.Conn]() || inner.IsNil() {
		return conn
	}
	return unwrap(inner.Interface())
}
