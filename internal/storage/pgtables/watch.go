package pgtables

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/storage/outage"
)

const (
	// Exposed describes tables that have a [Revocation].
	Exposed = "roles of a data API can read or change Troupe's tables"
	// AsOwner precedes a statement in the advice to an operator.
	AsOwner = "execute as the owner of the tables: "
	// RecheckEvery is the interval at which wrong privileges are read again.
	RecheckEvery = 5 * time.Second
)

// A Node is a node or a sandbox.
type Node interface {
	Component(key any, create func() any) any
	Log() *slog.Logger
	Done() <-chan struct{}
}

type watchKey struct {
	db  *sql.DB
	ddl string
}

// Watch reports in the log and in /why if the tables of ddl are open, until they are closed. It can be repeated.
func Watch(ctx context.Context, n Node, db *sql.DB, ddl string) error {
	var statement string
	query := "SELECT " + Revocation(ObjectsOf(ddl).Tables)
	if err := db.QueryRowContext(ctx, query).Scan(&statement); err != nil {
		return fmt.Errorf("read the privileges of the tables: %w", err)
	}
	if statement == "" {
		return nil
	}
	current := n.Component(watchKey{db, ddl}, func() any { return new(atomic.Value) }).(*atomic.Value)
	first := current.CompareAndSwap(nil, statement)
	if !first {
		return nil
	}
	n.Log().Warn(Exposed, slog.String("act", AsOwner+statement))
	observe.Of(n).Reporters.Add(func() []member.Wait {
		if open := current.Load().(string); open != "" {
			return []member.Wait{{What: outage.WaitMigration, Why: Exposed, Act: AsOwner + open}}
		}
		return nil
	})
	go recheck(context.WithoutCancel(ctx), n.Done(), db, query, current)
	return nil
}

func recheck(ctx context.Context, done <-chan struct{}, db *sql.DB, query string, current *atomic.Value) {
	for statement := current.Load().(string); statement != ""; current.Store(statement) {
		if elapsed := wake.Pause(done, RecheckEvery); !elapsed {
			return
		}
		limited, cancel := context.WithTimeout(ctx, RecheckEvery)
		_ = db.QueryRowContext(limited, query).Scan(&statement) // a failure keeps the last result
		cancel()
	}
}
