package postgres

import (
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
	unbound int       // statements and portals that the server has not bound yet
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
	case *pgproto3.BindComplete:
		r.unbound--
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
