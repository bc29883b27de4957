// Package pgxconfirm lets SQL steps and the outbox see that PostgreSQL has cancelled a commit's wait for a
// synchronous standby. The server reports that as a success with a warning, which database/sql does not pass on.
//
// Each package of Troupe that links pgx imports this one, so an application with another driver links neither.
package pgxconfirm

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/troupe-go/troupe/internal/storage/drivers"
)

func init() { drivers.ReplicatedExecOf = execOf }

// A nativeConn is the connection of pgx's driver, or a wrapper that passes its method on.
type nativeConn interface{ Conn() *pgx.Conn }

var _ nativeConn = (*stdlib.Conn)(nil)

var errUnreplicated = errors.New("the commit has not reached the synchronous standby: the wait for it was cancelled")

// CheckNotice returns an error if a notice says that the wait for a standby was cancelled.
func CheckNotice(m *pgproto3.NoticeResponse) error {
	if m.Routine == "SyncRepWaitForLSN" { // the code is that of any warning, and the text is translated
		return errUnreplicated
	}
	return nil
}

func execOf(driverConn any) drivers.ReplicatedExec {
	native, ok := driverConn.(nativeConn)
	if !ok {
		return nil
	}
	return func(ctx context.Context, statement string) (err error) {
		server := native.Conn().PgConn()
		rest := server.Exec(ctx, statement)
		if sent := server.IsBusy(); sent {
			err = readCompletion(server.Frontend())
		}
		return errors.Join(err, rest.Close())
	}
}

// readCompletion reads the server's messages until the statement has ended. The server commits before that.
func readCompletion(from *pgproto3.Frontend) error {
	for {
		message, err := from.Receive()
		switch m := message.(type) {
		case *pgproto3.CommandComplete:
			return nil
		case *pgproto3.ErrorResponse:
			err = pgconn.ErrorResponseToPgError(m)
		case *pgproto3.NoticeResponse:
			err = CheckNotice(m)
		}
		if err != nil {
			return err
		}
	}
}
