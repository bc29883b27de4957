package outbox

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/entities/appsql"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/storage/pgtables"
	"github.com/troupe-go/troupe/internal/storage/startup"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store/driver"
)

// Schema is one PostgreSQL statement that creates the tables as [Join] does. If the application's role
// may not create tables, execute it in a migration. It closes new tables to PUBLIC and to the roles of
// a data API, such as Supabase's anon, and leaves the privileges of existing tables unchanged.
const Schema = pgtables.OutboxMigration

// The limits of a batch.
const (
	batchRows  = 256
	batchBytes = 1 << 20 // of the arguments before the last
)

// A message is a row of the table.
type message struct {
	token    string // unlike an ID, it is never used again, even by a new table
	call     work.EncodedCall
	entity   string
	caller   []byte
	size     int // of the argument, which is not read if it is too large
	refusals int
}

func (m *message) columns() []any {
	return []any{&m.token, &m.call.Type, &m.entity, &m.call.Method, &m.caller, &m.refusals, &m.size, &m.call.Arg}
}

func (m *message) envelope() *driver.Message {
	return &driver.Message{Type: m.call.Type, Entity: m.entity}
}

func (m *message) check() error {
	if m.size > entity.MaxTaskData {
		return fmt.Errorf("%w: argument of %d bytes, limit %d", persist.ErrTooLarge, m.size, entity.MaxTaskData)
	}
	return m.envelope().Check()
}

// retryDelay returns how long a refused message is held.
func (m *message) retryDelay() time.Duration {
	return timing.Backoff(m.refusals, time.Second, 64*time.Second)
}

type table struct{ db appsql.DB }

// The rows of troupe_outbox_cluster.
const clusterRow, schemaRow = 1, 2

// openTable also binds the table to a cluster, because another one would take its messages. Clusters
// of one name differ by the schema of their store.
func openTable(ctx context.Context, n work.Node, pool *sql.DB) (table, error) {
	ctx, cancel := context.WithTimeout(ctx, appsql.Timeout)
	defer cancel()
	db, err := appsql.Open(ctx, n, pool, pgtables.Outbox, `SELECT 1 FROM troupe_outbox, troupe_outbox_cluster LIMIT 0`)
	if err == nil && db.Postgres {
		_, err = db.Write(ctx, pgtables.Do(pgtables.CheckSequences(`SELECT 'troupe_outbox', 'SELECT max(id) FROM troupe_outbox'`)))
	}
	if err != nil {
		return table{}, err
	}
	t := table{db}
	err = t.bind(ctx, clusterRow, "cluster", n.Name())
	if schema := startup.Of(n.Store()).Schema; err == nil && schema != "" {
		err = t.bind(ctx, schemaRow, "the store in schema", schema)
	}
	return t, err
}

// bind records a name in a row of troupe_outbox_cluster, and fails if that has another.
func (t table) bind(ctx context.Context, row int, kind, name string) error {
	if _, err := t.db.Write(ctx, `INSERT INTO troupe_outbox_cluster VALUES ($1, $2) ON CONFLICT DO NOTHING`, row, name); err != nil {
		return err
	}
	var owner string
	err := t.db.Read(ctx, []any{&owner}, `SELECT cluster FROM troupe_outbox_cluster WHERE id = $1`, row)
	if err == nil && owner != name {
		err = fmt.Errorf("the table belongs to %s %q, not %q: use another schema or database, or after a rename update troupe_outbox_cluster where id = %d", kind, owner, name, row)
		if t.db.Postgres {
			err = fmt.Errorf("%w; %s", err, pgtables.OwnTables)
		}
	}
	return err
}

// ready selects the rows whose entities have no message that is held at the time $1.
const ready = `FROM troupe_outbox WHERE (type, entity) NOT IN (SELECT type, entity FROM troupe_outbox WHERE retry_at > $1)`

// lastID returns 0 if the table is empty.
func (t table) lastID(ctx context.Context) (id int64, err error) {
	err = t.db.Read(ctx, []any{&id}, `SELECT coalesce(max(id), 0) FROM troupe_outbox`)
	return id, err
}

func (t table) anyReady(ctx context.Context, at time.Time, upToID int64) (found bool, err error) {
	err = t.db.Read(ctx, []any{&found}, `SELECT EXISTS (SELECT 1 `+ready+` AND id <= $2)`, at.UnixMicro(), upToID)
	return found, err
}

// batch returns the oldest messages that are ready. It has no cursor, which would skip a late commit.
func (t table) batch(ctx context.Context, at time.Time) ([]message, error) {
	return appsql.Select(ctx, t.db, (*message).columns, `WITH
		oldest AS (SELECT id, coalesce(length(argument), 0) AS size `+ready+` ORDER BY id LIMIT $2),
		summed AS (SELECT id, size, sum(size) OVER (ORDER BY id) - size AS ahead FROM oldest)
		SELECT token, type, entity, method, caller, refusals, size, CASE WHEN size <= $3 THEN argument END
		FROM summed JOIN troupe_outbox USING (id) WHERE ahead < $4 ORDER BY id`,
		at.UnixMicro(), batchRows, entity.MaxTaskData, batchBytes)
}

func (t table) delete(ctx context.Context, tokens []string) error {
	if len(tokens) == 0 {
		return nil
	}
	args := make([]any, len(tokens))
	for i, token := range tokens {
		args[i] = token
	}
	_, err := t.db.Write(ctx, `DELETE FROM troupe_outbox WHERE token IN (`+appsql.Parameters(1, len(args))+`)`, args...)
	return err
}

// confirm makes sure that a failover neither brings back the deleted rows nor loses those of a batch.
func (t table) confirm(ctx context.Context, deleted []string, batch []message) error {
	if len(deleted)+len(batch) == 0 {
		return nil
	}
	read := make([]string, len(batch))
	for i := range batch {
		read[i] = batch[i].token
	}
	return t.db.Confirm(ctx, fmt.Sprintf(`%s = 0 AND %s = %d`, countOf(deleted), countOf(read), len(read)))
}

// countOf returns an expression for the number of rows that have one of the tokens.
func countOf(tokens []string) string {
	literals := make([]string, len(tokens))
	for i, token := range tokens {
		literals[i] = appsql.Text(token)
	}
	return `(SELECT count(*) FROM troupe_outbox WHERE token = ANY (ARRAY[` + strings.Join(literals, ", ") + `]::text[]))`
}

// hold postpones a message, and with it all others to its entity.
func (t table) hold(ctx context.Context, m *message, cause error) error {
	_, err := t.db.Write(ctx, `UPDATE troupe_outbox SET refusals = refusals + 1, retry_at = $1, error = $2 WHERE token = $3`,
		time.Now().Add(m.retryDelay()).UnixMicro(), printable.Text(fmt.Sprintf("%.300s", cause.Error())), m.token)
	return err
}

// held describes the held messages, or returns "".
func (t table) held(ctx context.Context) (string, error) {
	var count, id int64
	var typ, to, cause string
	err := t.db.Read(ctx, []any{&count, &id, &typ, &to, &cause}, `SELECT count(*) OVER (), id, type, entity, coalesce(error, '') FROM troupe_outbox
		WHERE retry_at > 0 ORDER BY retry_at LIMIT 1`)
	if errors.Is(err, sql.ErrNoRows) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	return printable.Text(fmt.Sprintf("held rows of troupe_outbox: %d, such as row %d for %.80s/%s: %s", count, id, typ, printable.ID(to), cause)), nil
}
