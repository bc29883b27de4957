package postgres

import (
	"cmp"
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/troupe-go/troupe/internal/storage/pgxconfirm"
)

// A directCall describes a script that has only time limits and one call, whose result is a row's address. On a connection
// that no pooler shares, it can be one FunctionCall message. Like a query, that message is a whole transaction, and the server
// logs none of its arguments. Unlike a query, it is neither parsed nor planned.
type directCall struct {
	call    functionCall
	timeout time.Duration // from which the script's limits follow
	result  *pgtype.TID
}

// An ownSession is what the store knows about the server's session behind a connection. A FunctionCall can set nothing, so
// the session must have the settings of the script that it replaces. The transitions are:
//
//	new      -> pooled    a script finds that the session is not the one that the connection has opened
//	new      -> ready     a script that has committed leaves its settings in the session
//	ready    -> changed   a script with other time limits begins, or a call fails
//	changed  -> ready     as from new
type ownSession struct {
	state    sessionState
	function uint32        // its OID
	timeout  time.Duration // see directCall
}

type sessionState int

const (
	sessionNew sessionState = iota
	sessionPooled
	sessionChanged // its settings are those of some earlier script, or the initial ones
	sessionReady
)

func sessionOf(conn *pgx.Conn) *ownSession {
	const key = "troupe.session"
	data := conn.PgConn().CustomData()
	s, known := data[key].(*ownSession)
	if !known {
		s = new(ownSession)
		data[key] = s
	}
	return s
}

func (s *ownSession) isReadyFor(d *directCall) bool {
	return s.state == sessionReady && s.timeout == d.timeout
}

// mayHaveLockLimit reports whether a script must undo the session's lock_timeout. It sets all else itself.
func (s *ownSession) mayHaveLockLimit() bool {
	return s.state == sessionChanged || s.state == sessionReady
}

// keepSettings makes a transaction's settings those of the session. A pooler invents the process ID that it tells its client,
// so the statement then does nothing. The settings would reach its other clients, and our next call might lack them.
const keepSettings = `SELECT $1::regproc::oid, ` + noConversionInSession + `,
	set_config('default_transaction_isolation', 'read committed', false),
	(SELECT count(set_config(name, current_setting(name), false))
		FROM unnest('{search_path,client_min_messages,statement_timeout,lock_timeout}'::text[]) name)
WHERE pg_backend_pid() = $2`

const noConversionInSession = `set_config('client_encoding', getdatabaseencoding(), false)`

// prepare runs a script in its usual form, and leaves the session ready for the next one.
func (s *ownSession) prepare(conn *pgx.Conn, q *script, run func(*script) error) error {
	extended := *q
	extended.statements = q.statements[:len(q.statements):len(q.statements)]
	kept := extended.add(keepSettings, literal(q.direct.call.name), int64(conn.PgConn().PID())).into(&s.function)
	s.state = sessionChanged // after an error, the transaction may still have committed
	if err := run(&extended); err != nil {
		return err
	}
	s.state, s.timeout = sessionReady, q.direct.timeout
	if kept.rows == 0 {
		s.state = sessionPooled
	}
	return nil
}

// call sends a FunctionCall. An empty query follows it, so that pgx writes both, watches ctx and cancels as for any query.
func (s *ownSession) call(ctx context.Context, conn *pgx.Conn, d *directCall) error {
	server := conn.PgConn()
	server.Frontend().Send(functionCallMessage(s.function, d.call.args))
	rest := server.Exec(ctx, "")
	if !server.IsBusy() { // nothing was sent
		_ = conn.Close(ctx) // the call would precede the next query
		return rest.Close()
	}
	var failure error
	for {
		message, err := server.Frontend().Receive()
		if err != nil { // pgx meets the same error, cancels the call and closes the connection
			return cmp.Or(failure, rest.Close(), err)
		}
		switch m := message.(type) {
		case *pgproto3.FunctionCallResponse:
			err = conn.TypeMap().Scan(pgtype.TIDOID, textFormat, m.Result, d.result)
		case *pgproto3.ErrorResponse:
			s.state = sessionChanged // the function may have been created anew
			err = pgconn.ErrorResponseToPgError(m)
		case *pgproto3.NoticeResponse:
			err = pgxconfirm.CheckNotice(m)
		case *pgproto3.ReadyForQuery: // only now has it committed
			_ = rest.Close() // the outcome is known, and pgx closes a broken connection
			return failure
		}
		failure = cmp.Or(failure, err)
	}
}

func functionCallMessage(function uint32, args argumentList) *pgproto3.FunctionCall {
	var p portal
	p.appendParameters(nil, args)
	message := &pgproto3.FunctionCall{Function: function, Arguments: p.values, ArgFormatCodes: make([]uint16, len(p.formats))}
	for i, format := range p.formats {
		message.ArgFormatCodes[i] = uint16(format)
	}
	return message
}
