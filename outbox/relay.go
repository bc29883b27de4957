package outbox

import (
	"context"
	"database/sql"
	"fmt"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/cluster/node/callonly"
	"github.com/troupe-go/troupe/internal/entities/appsql"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
)

const (
	pollEvery                 = 50 * time.Millisecond
	waitKind  troupe.WaitKind = "outbox"
)

// A Relay moves committed messages from the table to their inboxes. It is safe for concurrent use.
type Relay struct {
	table    table
	transfer func(ctx context.Context, at time.Time) error
	polls    func() bool
	held     atomic.Value // a string for /why
}

// Join relays the messages in db until host stops, which is a *troupe.Node or an *entity.Sandbox. Call it
// once on every node, with the same database; one of them relays at a time. The node's store must have an
// inbox. ctx limits only the call. At most one Sharding may be given.
func Join(ctx context.Context, host entity.Host, db *sql.DB, sharding ...entity.Sharding) (_ *Relay, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("outbox: %w", err)
		}
	}()
	n, err := appsql.NodeOf(host)
	if err != nil {
		return nil, err
	}
	if inbox.Of(n) == nil {
		return nil, deliver.ErrNoInbox
	}
	r := new(Relay)
	if observe.IsDryRun(n.Store()) {
		r.table.db.DB = db
		return r, r.joinEntity(host, n, sharding)
	}
	r.table, err = openTable(ctx, n, db)
	if err != nil {
		return nil, err
	}
	if err := r.table.db.CheckDriver(ctx); err != nil {
		return nil, err
	}
	if err := r.joinEntity(host, n, sharding); err != nil {
		return nil, err
	}
	observe.Of(n).Reporters.Add(r.waits)
	appsql.Loop{
		Kind: waitKind, Every: pollEvery, Do: r.poll,
		Act: "check the application's database and the store; messages wait in troupe_outbox meanwhile",
	}.Start(n)
	return r, nil
}

func (r *Relay) joinEntity(host entity.Host, n work.Node, sharding []entity.Sharding) (err error) {
	typ := entity.Stored[relayState](relayType)
	method := entity.Method(typ, relayMethod, transfer{r.table, inbox.Of(n)}.run)
	var client *entity.Client[relayState]
	switch h := host.(type) {
	case *entity.Sandbox:
		client, err = typ.In(h)
	case *troupe.Node:
		shardlayout.SetDefault(h.Component, relayType, 1)
		client, err = typ.Join(h, sharding...)
	default:
		err = fmt.Errorf("the host is a %T; pass its *troupe.Node", host)
	}
	r.transfer = func(ctx context.Context, at time.Time) error {
		_, err := method(entity.WithKey(ctx, ""), client, relayID, at)
		return err
	}
	r.polls = func() bool {
		if callonly.Is(n) {
			return false
		}
		owner, _ := entityhook.Locate(client, relayID) // fails only for an invalid ID
		return owner == n.ID() || owner == troupe.ID{} // without an owner, the call's error explains the wait
	}
	return err
}

// Flush returns once the messages that were committed before the call are in their inboxes, apart from
// those that an inbox has refused. Their runs are then found. Delivery does not depend on it, so an
// error loses nothing. It takes at most 30 s, and needs a free connection of the pool.
func (r *Relay) Flush(ctx context.Context) error {
	_, err := r.flush(ctx)
	return err
}

func (r *Relay) flush(ctx context.Context) (wasEmpty bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, appsql.Timeout)
	defer cancel()
	began := time.Now() // a row that is refused from now on is not tried again, so it cannot starve others
	last, err := r.table.lastID(ctx)
	for more := last > 0; more && err == nil; {
		more, err = r.relayBatch(ctx, began, last)
	}
	if err != nil {
		return false, fmt.Errorf("relay the messages in troupe_outbox: %w", err)
	}
	return last == 0, nil
}

func (r *Relay) relayBatch(ctx context.Context, at time.Time, upToID int64) (more bool, err error) {
	more, err = r.table.anyReady(ctx, at, upToID)
	if err != nil || !more {
		return false, err
	}
	return true, r.transfer(ctx, at)
}

func (r *Relay) poll(ctx context.Context) error {
	held := ""
	defer func() { r.held.Store(held) }()
	if !r.polls() {
		return nil
	}
	wasEmpty, err := r.flush(ctx)
	if err != nil || wasEmpty {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, appsql.Timeout)
	defer cancel()
	held, err = r.table.held(ctx)
	return err
}

func (r *Relay) waits() []troupe.Wait {
	held, _ := r.held.Load().(string)
	if held == "" {
		return nil
	}
	return []troupe.Wait{{What: waitKind, Why: held, Act: "let a full inbox drain; otherwise correct or delete the row"}}
}
