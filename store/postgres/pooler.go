package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

// A framing is the way in which the portals of a script share a transaction with its query. Both ways take one round trip,
// keep values out of the server's log, and run nothing before the whole query has arrived.
type framing int

const (
	// withoutSync sends the query directly behind the portals. It is the cheaper way, and needs no transaction block, which
	// PgBouncer's statement mode forbids. But a pooler that interprets the extended protocol expects a Sync first.
	withoutSync framing = iota
	// inTransactionBlock sends BEGIN, the portals, a Sync, and the query with a COMMIT at its end.
	inTransactionBlock
)

// probeTimeout ends a probe that a pooler does not answer. It is extended for a slow pooler; see [pool.probe].
const probeTimeout = 3 * time.Second

var errNoAnswer = errors.New("no answer, although plain queries are answered")

// chooseFraming finds the framing that reaches the server. It tries them, because no setting or process ID reveals every pooler.
func chooseFraming(ctx context.Context, p pool) (framing, error) {
	p.framing = withoutSync
	first, err := p.probe(ctx, p.checkTransparency)
	if first == nil {
		return withoutSync, err
	}
	p.framing = inTransactionBlock
	second, err := p.probe(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		_, err := p.fetchProcessID(ctx, conn)
		return err
	})
	if second == nil {
		return inTransactionBlock, err
	}
	return 0, fmt.Errorf("a pooler or proxy does not let a query use the portals that were bound before it: "+
		"use session or transaction pooling, or connect directly (without a transaction block: %w; within one: %w)", first, second)
}

// probe calls check with a connection, and returns the reason why it fails as refusal. It returns err instead
// if it cannot find out, because ctx has ended or the server cannot be reached.
//
// A pooler that is busy is as silent as one that never answers check. So after each timeout, probe measures how
// long a plain query takes, and repeats check with more time. A timeout counts only if the plain query suggests
// that check had enough time. Two must count, because the pooler may have recovered just after the first.
func (p pool) probe(ctx context.Context, check func(context.Context, *pgx.Conn) error) (refusal, err error) {
	const roundTrips = 4 // more than any check makes
	limit := probeTimeout
	for timeouts := 0; timeouts < 2; {
		refusal, err = p.probeOnce(ctx, limit, check)
		if !errors.Is(refusal, errNoAnswer) {
			return refusal, err
		}
		delay, err := p.timePlainQuery(ctx)
		if err != nil {
			return nil, fmt.Errorf("the server or its pooler has stopped answering: %w", err)
		}
		if roundTrips*delay < limit {
			timeouts++
		}
		limit = probeTimeout + roundTrips*delay
	}
	return errNoAnswer, nil
}

// probeOnce is one attempt of probe. It discards the connection if check fails.
func (p pool) probeOnce(ctx context.Context, limit time.Duration, check func(context.Context, *pgx.Conn) error) (refusal, err error) {
	err = p.withConn(ctx, func(conn *pgx.Conn) error {
		limited, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		failure := check(limited, conn)
		if failure == nil {
			return nil
		}
		discard(ctx, conn)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case limited.Err() != nil || isQueueTimeout(failure):
			refusal = errNoAnswer
		default:
			refusal = failure
		}
		return nil
	})
	return refusal, err
}

// isQueueTimeout reports whether PgBouncer has given up waiting for a free server connection.
func isQueueTimeout(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && e.Message == "query_wait_timeout"
}

// timePlainQuery returns how long it takes to get the answer to a query that every pooler passes on.
func (p pool) timePlainQuery(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	err := p.withConn(ctx, func(conn *pgx.Conn) error {
		err := roundTrip(ctx, conn.PgConn(), &pgproto3.Query{String: `SELECT 1`})
		if err != nil {
			discard(ctx, conn)
		}
		return err
	})
	return time.Since(began), err
}

// discard closes a connection on which messages may still arrive, without waiting for them.
func discard(ctx context.Context, conn *pgx.Conn) {
	_ = conn.PgConn().Conn().Close() // it may be closed already
	_ = conn.Close(ctx)              // fails, because the socket is closed
}

// checkTransparency returns nil if the server gets the store's messages as they are sent.
func (p pool) checkTransparency(ctx context.Context, conn *pgx.Conn) error {
	server := conn.PgConn()
	if err := executeDeclaredCursor(ctx, server); err != nil {
		return err
	}
	pid, err := p.fetchProcessID(ctx, conn)
	if err != nil {
		return err
	}
	if getsFunctionCalls := p.keepsSettings && pid == server.PID(); !getsFunctionCalls { // see ownSession
		return nil
	}
	const pgBackendPID = 2026 // the OIDs of built-in functions are fixed
	return roundTrip(ctx, server, &pgproto3.FunctionCall{Function: pgBackendPID})
}

// executeDeclaredCursor fails behind a pooler that keeps its own record of portals, as Pgpool-II does. Trying the framing
// withoutSync would not find that pooler, which passes some such scripts on and never answers others.
func executeDeclaredCursor(ctx context.Context, server *pgconn.PgConn) error {
	return roundTrip(ctx, server,
		&pgproto3.Parse{Query: `DECLARE troupe_probe CURSOR WITH HOLD FOR SELECT`}, &pgproto3.Bind{}, &pgproto3.Execute{},
		&pgproto3.Execute{Portal: "troupe_probe"},
		&pgproto3.Close{ObjectType: 'P', Name: "troupe_probe"},
		&pgproto3.Sync{})
}

// fetchProcessID runs a script that has a portal, and returns the process ID of the session that has run it.
func (p pool) fetchProcessID(ctx context.Context, conn *pgx.Conn) (pid uint32, err error) {
	const value = "probe"
	q := script{bare: true, replication: unconfirmed}
	var arrived string
	q.add(`SELECT $1, pg_backend_pid()`, value).into(&arrived, &pid)
	err = p.exchange(ctx, conn, &q)
	if err == nil && arrived != value {
		err = errors.New("the query has not got its parameter")
	}
	return pid, err
}

// roundTrip sends messages, and reads the answer up to its first error or its end.
func roundTrip(ctx context.Context, server *pgconn.PgConn, messages ...pgproto3.FrontendMessage) error {
	for _, m := range messages {
		server.Frontend().Send(m)
	}
	if err := server.Frontend().Flush(); err != nil {
		return err
	}
	for {
		message, err := server.ReceiveMessage(ctx)
		if err != nil {
			return err
		}
		switch m := message.(type) {
		case *pgproto3.ErrorResponse:
			return pgconn.ErrorResponseToPgError(m)
		case *pgproto3.ReadyForQuery:
			return nil
		}
	}
}
