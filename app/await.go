package app

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store"
)

// awaitStore opens a database, and tries again while it is unavailable, until ctx ends. Hosting platforms
// restart a process that keeps exiting only after long delays.
func awaitStore(ctx context.Context, d Database, log *slog.Logger) (store.Store, error) {
	s, err := d.Open(ctx)
	first := err
	for isUnavailable(err) && ctx.Err() == nil {
		log.Warn("waiting for the database", "error", err)
		if elapsed := wake.Sleep(ctx, time.Second); elapsed {
			s, err = d.Open(ctx)
		}
	}
	if err != nil && ctx.Err() != nil {
		return nil, errors.Join(first, ctx.Err())
	}
	return s, err
}

type sqlError interface {
	error
	SQLState() string
}

// isUnavailable reports whether a server cannot be reached, is starting or stopping, or has no room for a connection.
func isUnavailable(err error) bool {
	const cannotConnectNow, tooManyConnections = "57P03", "53300"
	if e, ok := errors.AsType[sqlError](err); ok {
		return e.SQLState() == cannotConnectNow || e.SQLState() == tooManyConnections
	}
	_, network := errors.AsType[*net.OpError](err)
	_, lookup := errors.AsType[*net.DNSError](err)
	return network || lookup
}
