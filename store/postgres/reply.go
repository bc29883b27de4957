package postgres

import (
	"context"
	"io"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/troupe-go/troupe/internal/storage/pgxconfirm"
)

// A reply distributes the server's messages to the results of a script. It replaces pgx's reader,
// which shows warnings only to a hook, and the application's own pool does not have ours.
type reply struct {
	types   *pgtype.Map
	pending []*result // of the statements that have not completed
	ignored int       // statements that precede the script, and have not completed
	awaited int       // acknowledgements of what precedes the query; see queuePortals
	copy    io.Writer
	fields  []pgconn.FieldDescription // of the current statement's columns that are scanned
}

// take handles one message.
func (r *reply) take(message pgproto3.BackendMessage) error {
	current := r.pending[0]
	if r.ignored > 0 {
		current = new(result)
	}
	switch m := message.(type) {
	case *pgproto3.BindComplete, *pgproto3.ReadyForQuery:
		r.awaited--
	case *pgproto3.RowDescription:
		r.fields = r.fields[:0]
		for _, f := range m.Fields[:min(len(current.dest), len(m.Fields))] {
			r.fields = append(r.fields, pgconn.FieldDescription{DataTypeOID: f.DataTypeOID, Format: f.Format})
		}
	case *pgproto3.DataRow:
		return r.row(current, m.Values)
	case *pgproto3.CopyData:
		_, err := r.copy.Write(m.Data)
		return err
	case *pgproto3.CommandComplete:
		current.rows = pgconn.NewCommandTag(string(m.CommandTag)).RowsAffected()
		if r.ignored > 0 {
			r.ignored--
		} else {
			r.pending = r.pending[1:]
		}
	case *pgproto3.ErrorResponse:
		return pgconn.ErrorResponseToPgError(m)
	case *pgproto3.NoticeResponse:
		return pgxconfirm.CheckNotice(m)
	}
	return nil
}

// abandon skips the rest of the reply after an error. If the query has not begun, that takes a new connection: the server either waits
// for a Sync, or sends more ReadyForQuery messages than pgx expects.
func (r *reply) abandon(ctx context.Context, conn *pgx.Conn, rest *pgconn.MultiResultReader) {
	if r.awaited > 0 {
		_ = conn.PgConn().Conn().Close() // ends the wait of rest.Close
		defer discard(ctx, conn)
	}
	_ = rest.Close() // the caller has the first error, which is the cause
}

// row scans the leading columns of a row into its result.
func (r *reply) row(into *result, values [][]byte) error {
	if into.raw != nil {
		return into.raw(values)
	}
	if err := pgx.ScanRow(r.types, r.fields, values[:len(r.fields)], into.dest...); err != nil {
		return err
	}
	if into.onRow != nil {
		into.onRow()
	}
	return nil
}
