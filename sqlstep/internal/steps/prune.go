package steps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/appsql"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/workflows/runhook"
)

const (
	pruneEvery = 2 * time.Second
	pageRows   = 500
	keepErased = time.Hour
	maxSkew    = 30 * time.Minute // between the clocks of two nodes
)

// A pruner erases the rows that no run needs, and deletes them later. Every node has one.
type pruner struct {
	node work.Node
	db   appsql.DB
}

type row struct {
	key, workflow, run, step string
	attempt                  []byte
	applied                  bool
}

func (r *row) columns() []any {
	return []any{&r.key, &r.workflow, &r.run, &r.step, &r.attempt, &r.applied}
}

// needed reports whether a row must stay as it is. Its age does not matter.
func (r *row) needed(s runhook.State) bool {
	return s == runhook.Open || s == runhook.Stopped && r.applied
}

func (p pruner) prune(ctx context.Context) error {
	var failed, err error
	for after, more := "", true; more; more = after != "" {
		after, err = p.erasePage(ctx, after)
		failed = cmp.Or(failed, err)
	}
	for more := true; more; {
		more, err = p.deletePage(ctx, time.Now().Add(-keepErased))
		failed = cmp.Or(failed, err)
	}
	if failed != nil {
		return fmt.Errorf("prune troupe_steps: %w", failed)
	}
	return nil
}

// erasePage returns the key after which the next page begins, or "".
func (p pruner) erasePage(ctx context.Context, after string) (next string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, appsql.Timeout)
	defer cancel()
	rows, err := appsql.Select(ctx, p.db, (*row).columns, `SELECT key, workflow, run, step, attempt, applied FROM troupe_steps
		WHERE cluster = $1 AND erased = 0 AND key > $2 ORDER BY key LIMIT $3`, p.node.Name(), after, pageRows)
	if err != nil {
		return "", err
	}
	if len(rows) == pageRows {
		next = rows[pageRows-1].key
	}
	unneeded, unreadable := p.unneeded(ctx, rows)
	err = p.erase(ctx, unneeded)
	return next, cmp.Or(err, unreadable)
}

// unneeded reads the run of each row once. It leaves the rows of other workflows to the nodes that have
// those, and goes on after an error.
func (p pruner) unneeded(ctx context.Context, rows []row) (unneeded []row, failed error) {
	ctx, cancel := context.WithTimeout(ctx, appsql.Timeout/2) // leaves time to erase what it has found
	defer cancel()
	byRun := map[[2]string][]row{}
	for _, r := range rows {
		run := [2]string{r.workflow, r.run}
		byRun[run] = append(byRun[run], r)
	}
	for run, rows := range byRun {
		states, err := runhook.Read(ctx, p.node, run[0], run[1])
		if !errors.Is(err, entity.ErrNotJoined) {
			failed = cmp.Or(failed, err)
		}
		if err != nil {
			continue
		}
		for _, r := range rows {
			if !r.needed(states(r.step, r.key)) {
				unneeded = append(unneeded, r)
			}
		}
	}
	return unneeded, failed
}

// erase skips a row that a later attempt has taken since it was read.
func (p pruner) erase(ctx context.Context, rows []row) error {
	if len(rows) == 0 {
		return nil
	}
	args := []any{time.Now().UnixMicro()}
	for _, r := range rows {
		args = append(args, r.key)
	}
	for _, r := range rows {
		args = append(args, r.attempt)
	}
	_, err := p.db.Write(ctx, `UPDATE troupe_steps SET erased = $1, run = NULL, step = NULL, result = NULL
		WHERE key IN (SELECT key FROM troupe_steps WHERE key IN (`+appsql.Parameters(2, len(rows))+`)
			AND attempt IN (`+appsql.Parameters(2+len(rows), len(rows))+`)`+p.skipLocked()+`)`, args...)
	return err
}

// deletePage raises the horizon, and then deletes rows that were erased before a time.
func (p pruner) deletePage(ctx context.Context, before time.Time) (more bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, appsql.Timeout)
	defer cancel()
	const old = `SELECT key FROM troupe_steps WHERE cluster = $1 AND erased BETWEEN 1 AND $2`
	err = p.db.Read(ctx, []any{&more}, `SELECT EXISTS (`+old+`)`, p.node.Name(), before.UnixMicro())
	if err != nil || !more {
		return false, err
	}
	horizon := before.Add(maxSkew).UnixMicro()
	_, err = p.db.Write(ctx, `INSERT INTO troupe_steps_pruned AS p VALUES ($1, $2)
		ON CONFLICT (cluster) DO UPDATE SET horizon = excluded.horizon WHERE p.horizon < excluded.horizon`,
		p.node.Name(), horizon)
	if err != nil {
		return false, err
	}
	// The statement checks the horizon, which a failover may have lost meanwhile.
	result, err := p.db.Write(ctx, `DELETE FROM troupe_steps WHERE key IN (`+old+` LIMIT $3`+p.skipLocked()+`)
		AND EXISTS (SELECT 1 FROM troupe_steps_pruned WHERE cluster = $1 AND horizon >= $4)`,
		p.node.Name(), before.UnixMicro(), pageRows, horizon)
	if err != nil {
		return false, err
	}
	deleted, err := result.RowsAffected()
	return deleted == pageRows, err
}

func (p pruner) skipLocked() string {
	if p.db.Postgres {
		return " FOR UPDATE SKIP LOCKED"
	}
	return ""
}
