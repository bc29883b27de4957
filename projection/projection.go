// Package projection builds read models from the events of an entity type.
//
// Pass [Of] to entity.Join on every node. Workers spread over the cluster then pass all events of the type to a
// handler, each entity's in order: [AtLeastOnce] to any destination, or [ExactlyOnce] in a SQL
// transaction. [Events] reads the history of a single entity. A handler's context carries the node.
package projection

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// Errors of this package.
const (
	ErrNoEvents    = actor.Error("projection: the source is not an event-sourced type")
	ErrUnsupported = actor.Error("projection: the store does not implement store.Projections")
	ErrNotFound    = actor.Error("projection: not found")
	ErrNoRebuild   = actor.Error("projection: cannot be rebuilt")
	ErrGap         = persist.ErrGap
)

const (
	maxWorkers   = 256
	storeTimeout = 10 * time.Second
)

// A Config declares a projection. It must be the same on all nodes.
type Config struct {
	// Name identifies the offsets in the cluster. A new name starts from the first stored event, unless
	// StartAtEnd is set. It has up to 100 letters, digits, dots, hyphens and underscores.
	Name string
	// Handler is made by [AtLeastOnce] or [ExactlyOnce].
	Handler Handler
	// Workers is the number of concurrent handler calls in the cluster, at most 256. It cannot
	// change under one Name. Default 4.
	Workers int
	// Role limits the workers to nodes with that role. Default: all nodes.
	Role string
	// Timeout is the deadline of one batch or reset. Default 30 s.
	Timeout time.Duration
	// Gather is how long a busy worker collects events for one batch, from 1 ms to 10 s. A longer
	// period costs the database less. A lone event, a backlog and [Projection.CatchUp] do not wait
	// for it. Default 70 ms.
	Gather time.Duration
	// StartAtEnd makes a new Name skip the events committed before the cluster's first [Join] of it.
	// It has no effect on a projection that exists, or on [Projection.Rebuild].
	StartAtEnd bool
}

func (c Config) withDefaults() Config {
	c.Workers, c.Timeout, c.Gather = cmp.Or(c.Workers, 4), cmp.Or(c.Timeout, 30*time.Second), cmp.Or(c.Gather, defaultGather)
	return c
}

var validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,99}$`)

func (c Config) check() error {
	switch {
	case !validName.MatchString(c.Name):
		return errors.New("the name must have 1 to 100 letters, digits, dots, - and _, and start with a letter or digit")
	case c.Handler.newSink == nil:
		return errors.New("the handler, its function or its database is nil")
	case c.Workers < 1 || c.Workers > maxWorkers:
		return fmt.Errorf("%d workers: use 1 to %d", c.Workers, maxWorkers)
	case c.Timeout < time.Millisecond:
		return fmt.Errorf("timeout %v is less than 1 ms", c.Timeout)
	case c.Gather < time.Millisecond || c.Gather > maxGather:
		return fmt.Errorf("a Gather of %v: use 1 ms to %v", c.Gather, maxGather)
	}
	return nil
}

// A Projection is one node's handle on a projection. Its methods act on the whole cluster and are
// safe for concurrent use.
type Projection struct {
	bridge //lint:ignore U1000 extension.Open uses it

	config  Config
	id      driver.ProjectionID
	node    *troupe.Node
	db      driver.Projections
	feed    *persist.Feed
	workers *pool
	roster  roster
	sandbox *sandboxWorker // set by In, which leaves node, workers and roster empty
}

// Join registers a projection in the node's store and lets the node run some of its workers. From
// then on, deleted events are retained until the projection has handled them, or until [Retire].
func Join(n *troupe.Node, source Source, c Config) (*Projection, error) {
	c = c.withDefaults()
	p := &Projection{config: c, id: driver.ProjectionID{Cluster: n.Name(), Name: c.Name}, node: n}
	if err := p.join(source); err != nil {
		return nil, fmt.Errorf("join projection %.100q: %w", c.Name, err)
	}
	return p, nil
}

func (p *Projection) join(source Source) (err error) {
	if p.feed, err = feedOf(source); err != nil {
		return err
	}
	p.db, err = storeOf(p.node)
	if err != nil {
		return err
	}
	if err := p.config.check(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
	defer cancel()
	err = p.register(ctx)
	if errors.Is(err, store.ErrConflict) {
		return fmt.Errorf("to change the source or Workers, use a new name: %w", err)
	} else if err != nil {
		return err
	}
	// This precedes the workers, which ask whether the projection is a renamed one.
	builds.Of(p.node).AddProjection(p.id.Name, builds.Projection{Source: p.feed.Ring().Type, Workers: p.config.Workers})
	if p.workers, err = startPool(p); err != nil {
		return err
	}
	if err := p.roster.open(p.node, p.id.Name); err != nil {
		return err
	}
	monitorOf(p.node).add(p)
	return nil
}

func storeOf(n *troupe.Node) (driver.Projections, error) {
	if db := n.Store(); db != nil {
		return db, nil
	}
	return nil, ErrUnsupported
}

// Status is a projection's saved progress. Head minus Position is the number of unread events.
type Status = driver.ProjectionState

// List returns the status of all projections in the node's cluster.
func List(ctx context.Context, n *troupe.Node) ([]Status, error) {
	db, err := storeOf(n)
	if err != nil {
		return nil, err
	}
	all, err := db.ListProjections(ctx, n.Name())
	if err != nil || len(all) == 0 {
		return all, err
	}
	for e, err := range paging.Entries(ctx, n.Store(), entriesOf(n.Name(), missedPruned).Shard) {
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(all, func(s Status) bool { return s.Name == e.Key }); i >= 0 {
			all[i].MissedPruned = true
		}
	}
	return all, nil
}

// Status reads the progress from the store, where workers save it up to four times a second.
func (p *Projection) Status(ctx context.Context) (Status, error) {
	if p.sandbox != nil {
		return p.sandbox.read(ctx)
	}
	all, err := List(ctx, p.node)
	i := slices.IndexFunc(all, func(s Status) bool { return s.ProjectionID == p.id })
	if err != nil || i < 0 {
		return Status{}, cmp.Or[error](err, ErrNotFound)
	}
	return all[i], nil
}

// Pause stops the projection until Resume, even across restarts, and waits for running handlers.
// If ctx ends during that wait, the pause still takes effect.
func (p *Projection) Pause(ctx context.Context) error {
	if p.sandbox != nil {
		return p.sandbox.change(context.WithoutCancel(ctx), func() { p.sandbox.status.Mode = driver.ProjectionPaused })
	}
	defer monitorOf(p.node).expectChange()
	if err := p.db.SetProjectionMode(ctx, p.id, driver.ProjectionPaused); err != nil {
		return err
	}
	if err := p.workers.reload(ctx, 0); err != nil {
		return fmt.Errorf("projection %s is paused, but a handler may still be running: %w", p.id.Name, err)
	}
	return nil
}

// Resume continues a paused or retired projection from its offsets.
func (p *Projection) Resume(ctx context.Context) error {
	if p.sandbox != nil {
		return p.sandbox.change(ctx, func() { p.sandbox.status.Mode = driver.ProjectionRunning })
	}
	defer monitorOf(p.node).expectChange()
	defer p.workers.notify()
	return p.db.SetProjectionMode(ctx, p.id, driver.ProjectionRunning)
}

// Rebuild starts over in the background: all workers stop, the handler's reset function runs, and
// the stored events are handled again. A paused projection does so when it is resumed. Rebuild
// returns [ErrNoRebuild] if there is no reset function or the source deletes its old events.
func (p *Projection) Rebuild(ctx context.Context) error {
	switch {
	case !p.config.Handler.resets:
		return fmt.Errorf("%w: its handler has no reset function", ErrNoRebuild)
	case p.feed.Prunes():
		return fmt.Errorf("%w: KeepEvents deletes the old events of %s", ErrNoRebuild, p.feed.Ring().Type)
	case p.sandbox != nil:
		return p.sandbox.change(ctx, p.sandbox.rewind)
	}
	defer monitorOf(p.node).expectChange()
	defer p.workers.notify()
	return p.db.RewindProjection(ctx, p.id)
}

// CatchUp waits until all events committed before the call have been handled. It polls the store,
// so use it in tests and deployments rather than for every request.
func (p *Projection) CatchUp(ctx context.Context) error {
	if p.sandbox != nil {
		return p.sandbox.catchUp(ctx)
	}
	builds.Of(p.node).ClosedGate().Open() // the start function may be the caller
	offsets, err := p.currentOffsets(ctx)
	heads := headsOf(offsets)
	for err == nil && slices.ContainsFunc(offsets, func(o driver.Offset) bool { return o.Position < heads[o.Shard] }) {
		monitorOf(p.node).expectChange() // a signal may have been lost
		if p.config.Gather > defaultGather {
			p.workers.tell(ctx, signal{Urgent: true})
		}
		if !wake.Sleep(ctx, checkpointEvery/2) {
			return ctx.Err()
		}
		offsets, err = p.db.Offsets(ctx, p.id)
	}
	return err
}

// Retire stops a projection and stops retaining events for it. It need not be joined on any node.
// [Join] and [Projection.Resume] continue it, without the events deleted in between.
func Retire(ctx context.Context, n *troupe.Node, name string) error {
	defer monitorOf(n).expectChange()
	db, err := storeOf(n)
	if err == nil {
		err = db.SetProjectionMode(ctx, driver.ProjectionID{Cluster: n.Name(), Name: name}, driver.ProjectionRetired)
	}
	if driver.Refused(err) {
		return fmt.Errorf("%w: %.100q", ErrNotFound, name)
	}
	return err
}
