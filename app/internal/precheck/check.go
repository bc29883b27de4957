// Package precheck finds the stored data that a build's code does not fit, before that is deployed.
//
// The application joins its types on a node that has no network and never becomes a member, so it
// hosts nothing. That node's store passes only reads on to the database. No feature therefore needs
// a read-only mode of its own, and the check works whether or not the cluster is running.
package precheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/workflow"
)

const (
	workers     = 8
	startLimit  = time.Minute      // for the application's start function
	itemLimit   = 10 * time.Second // for one run or entity, and for one read
	scanLimit   = 15 * time.Second // for the listing of a type, for its sample, and for the messages
	maxOverdue  = 2 * workers      // items of one type, after which the rest is not looked at
	reportEvery = 2 * time.Second
)

var errOverdue = errors.New("it has not returned in time")

type checker struct {
	node    *troupe.Node
	db      store.Store
	log     *slog.Logger
	history history
	report  Report
	logged  time.Time
}

// Options are the settings of a check.
type Options struct {
	Service string   // the name under which the service's builds are recorded
	Skip    []string // types
	Accept  []string // the IDs of findings
}

// Run checks the types that join adds to a node against cfg.Store. An error means that the check could
// not be completed.
func Run(ctx context.Context, cfg troupe.Config, o Options, join func(context.Context, *troupe.Node) error) (*Report, error) {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	db := cfg.Store
	if db == nil {
		return nil, errors.New("it needs a store")
	}
	if err := builds.CheckAccepted(db, o.Accept); err != nil {
		return nil, err
	}
	node, err := troupe.Start(ctx, troupe.Config{
		Name: cfg.Name, Roles: cfg.Roles, DataCenter: cfg.DataCenter, MaxFrame: cfg.MaxFrame,
		Store: &readOnly{Memory: store.NewMemory(), stored: db, abort: abort}, Transport: transport.NewMemory(), Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return nil, err
	}
	defer node.Kill()
	builds.Of(node).SetName(o.Service)
	builds.Of(node).BeginCheck(db, cfg.CallOnly)
	if err := within(ctx, startLimit, func(context.Context) error { return join(ctx, node) }); err != nil {
		return nil, fmt.Errorf("the start function, which must call no entity or workflow while Node.Checking is set: %w", err)
	}
	c := &checker{node: node, db: db, log: cfg.Log, report: Report{Findings: []*Finding{}, Skipped: o.Skip}}
	c.history, err = readHistory(ctx, builds.Store{DB: db, Cluster: node.Name()}, builds.Of(node), cfg, o.Accept)
	c.report.Build = c.history.id
	if err != nil {
		return &c.report, err
	}
	err = c.checkData(ctx)
	if err == nil {
		err = c.checkDeclarations(ctx)
	}
	if err == nil {
		err = c.checkRefusals(ctx, cfg.CallOnly)
	}
	c.report.accept(func(f *Finding) bool { return c.history.isAccepted(f, o.Accept) })
	return &c.report, cmp.Or(context.Cause(ctx), err)
}

// checkData reads the stored runs, entities and messages with the build's code.
func (c *checker) checkData(ctx context.Context) error {
	deployed, err := findCluster(ctx, c.db, c.node.Name())
	for _, m := range workflow.Managers(c.node) {
		if err == nil && !c.skips(workflow.TypePrefix+m.Name()) {
			err = c.checkRuns(ctx, m, deployed)
		}
	}
	types := console.WithPrefix(c.node.Component, "")
	for _, name := range sorting.Keys(types) {
		j, isDurable := types[name].Repairer.(journal)
		if isWanted := isDurable && !ownType.MatchString(name) && !c.skips(name); isWanted && err == nil {
			err = c.checkEntities(ctx, name, j)
		}
	}
	if err != nil {
		return err
	}
	return c.checkMessages(ctx)
}

func (c *checker) skips(typ string) bool { return slices.Contains(c.report.Skipped, typ) }

// within runs the application's code, which may panic or never return. In the latter case its
// goroutine is abandoned, so f must change nothing that the caller reads after an error.
func within(ctx context.Context, limit time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() {
		var err error
		defer func() { done <- err }()
		defer errtree.Catch(&err)
		err = f(ctx)
	}()
	select {
	case err := <-done:
		return err
	case <-time.After(limit):
		return fmt.Errorf("%w (%v)", errOverdue, limit)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// each checks items in parallel, and adds their results to a part of the report. Unless limit is 0, it
// begins no item after that time.
func (c *checker) each(ctx context.Context, p *Part, ids []string, limit time.Duration, check func(ctx context.Context, id string) outcome) {
	var running sync.WaitGroup
	defer running.Wait()
	var mu sync.Mutex
	var overdue atomic.Int32
	began, slots := time.Now(), make(chan struct{}, workers)
	for _, id := range ids {
		slots <- struct{}{}
		isLate := limit > 0 && time.Since(began) > limit || overdue.Load() >= maxOverdue
		if isLate || ctx.Err() != nil {
			return
		}
		running.Go(func() {
			defer func() { <-slots }()
			result := make(chan outcome, 1)
			err := within(ctx, itemLimit, func(ctx context.Context) error {
				result <- check(ctx, id)
				return nil
			})
			o := outcome{problem: err}
			if err == nil {
				o = <-result
			}
			if errors.Is(err, errOverdue) {
				overdue.Add(1)
			}
			mu.Lock()
			defer mu.Unlock()
			c.report.add(p, p.Type, id, o)
			c.progress(p)
		})
	}
}

// progress logs a part's counts, unless it has just done so.
func (c *checker) progress(p *Part) {
	if time.Since(c.logged) >= reportEvery {
		c.logged = time.Now()
		c.log.Info("checking", "kind", p.Kind, "type", p.Type, "listed", p.Stored, "checked", p.Checked, "findings", len(c.report.Findings))
	}
}
