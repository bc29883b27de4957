package appsql

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"reflect"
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

var errUnreplicated = errors.New("the wait for the synchronous standby was cancelled")

// Confirm returns nil only if a failover cannot undo what the caller has read or written (ADR 36). condition
// says that in SQL. It is checked again, because this transaction may run on another server.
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

// execReplicated executes a statement. With pgx, it fails if the commit's wait for a standby is cancelled.
// The server reports that as a success with a warning, which database/sql does not pass on.
func (db DB) execReplicated(ctx context.Context, statement string) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // fails only if it is closed
	err = conn.Raw(func(driverConn any) error { return execOnPgx(ctx, driverConn, statement) })
	if errors.Is(err, errors.ErrUnsupported) {
		_, err = conn.ExecContext(ctx, statement)
	}
	if err != nil {
		return err
	}
	return ctx.Err() // a driver may have cancelled the wait itself
}

// execOnPgx reads the server's messages itself, as package store/postgres does. It uses reflection, because
// an application with another driver must not link pgx.
func execOnPgx(ctx context.Context, driverConn any, statement string) error {
	conn := get(unwrap(reflect.ValueOf(driverConn)).MethodByName("Conn"))
	server := get(conn.MethodByName("PgConn"))
	frontend := get(server.MethodByName("Frontend"))
	receive := frontend.MethodByName("Receive")
	if !receive.IsValid() {
		return errors.ErrUnsupported
	}
	arguments := []reflect.Value{reflect.ValueOf(ctx), reflect.ValueOf(statement)}
	rest := server.MethodByName("Exec").Call(arguments)[0].Interface().(io.Closer)
	var err error
	if sent := get(server.MethodByName("IsBusy")).Bool(); sent {
		err = readCompletion(receive)
	}
	return errors.Join(err, rest.Close())
}

// unwrap returns the connection inside wrappers that embed a driver.Conn, as those for tracing do.
func unwrap(conn reflect.Value) reflect.Value {
	wrapper := reflect.Indirect(conn)
	if wrapper.Kind() != reflect.Struct {
		return conn
	}
	inner := wrapper.FieldByName("Conn")
	if !inner.IsValid() || inner.Type() != reflect.TypeFor[driver.Conn]() || inner.IsNil() {
		return conn
	}
	return unwrap(inner.Elem())
}

// get calls a method that has only a result. Without one it returns a value that has no methods.
func get(method reflect.Value) reflect.Value {
	if !method.IsValid() || method.Type().NumIn() != 0 || method.Type().NumOut() != 1 {
		return reflect.ValueOf(struct{}{})
	}
	return method.Call(nil)[0]
}

// readCompletion calls pgproto3.Frontend.Receive until the statement has ended. The server commits before that.
func readCompletion(receive reflect.Value) error {
	for {
		results := receive.Call(nil)
		if err, failed := results[1].Interface().(error); failed {
			return err
		}
		switch message := results[0].Elem().Elem(); message.Type().Name() {
		case "CommandComplete":
			return nil
		case "ErrorResponse":
			return fmt.Errorf("%s (SQLSTATE %s)", message.FieldByName("Message"), message.FieldByName("Code"))
		case "NoticeResponse":
			if message.FieldByName("Routine").String() == "SyncRepWaitForLSN" { // its text is translated
				return errUnreplicated
			}
		}
	}
}
