// Package outbox sends a durable message, or starts a run, with a transaction of the application's
// PostgreSQL or SQLite database, which need not be Troupe's store. Call [Join] on the nodes, and [Send] or
// [Start] in any program that has the database.
//
//   - A transaction that rolls back sends nothing. Each message of one that commits enters its
//     recipient's inbox exactly once, whichever nodes crash and however long an outage lasts.
//   - With a synchronous standby, a message is sent only once a failover cannot lose its transaction.
//   - An entity gets the messages of one transaction in their order, and after those of the
//     transactions that had committed before they were written.
//   - An open transaction delays no other. A message that cannot be relayed delays only later ones to
//     its own entity, and is never dropped.
//   - A row is deleted as soon as its message is in the inbox.
//
// Its example is in package store/sqlite, so that importing this one downloads no driver.
package outbox

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/workflows/definition"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

// A Tx is a transaction of the application. *sql.Tx implements it, and package pgxoutbox adapts pgx.Tx.
type Tx interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// Send is entity.Op.SendDurable as part of tx. The message has the caller of ctx, but not its idempotency
// key. An invalid message is refused before tx is used.
func Send[S, A, R any](ctx context.Context, tx Tx, method entity.Op[S, A, R], id string, arg A) error {
	call, _, err := entityhook.Encode(method, arg)
	return write(ctx, tx, call, id, err)
}

// Start is workflow.Runs.Start as part of tx. The run has the caller of ctx. It is not found until the
// start is relayed; see [Relay.Flush]. If the ID has a run with another input, the start is a dead letter.
func Start[I, R any](ctx context.Context, tx Tx, w *workflow.Workflow[I, R], id string, input I) error {
	call, err := definition.Of(w).EncodeStart(&input)
	return write(ctx, tx, call, id, err)
}

// write inserts an encoded call, or returns the error of its encoding.
func write(ctx context.Context, tx Tx, call work.EncodedCall, id string, invalid error) error {
	m := message{call: call, entity: id, caller: extension.CallerOf(ctx), size: len(call.Arg)}
	switch {
	case tx == nil || tx == Tx((*sql.Tx)(nil)):
		invalid = fmt.Errorf("%w: the transaction is nil", store.ErrBadArgument)
	case invalid == nil:
		invalid = m.check()
	}
	if invalid != nil {
		return fmt.Errorf("outbox: %w", invalid)
	}
	_, err := tx.ExecContext(ctx, `INSERT INTO troupe_outbox (token, type, entity, method, argument, caller) VALUES ($1, $2, $3, $4, $5, $6)`,
		rand.Text(), call.Type, []byte(id), call.Method, call.Arg, m.caller)
	if err != nil {
		return fmt.Errorf("outbox: write to the table that Join creates, which must be on the search path: %w", err)
	}
	return nil
}
