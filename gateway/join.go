package gateway

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/workflow"
)

// This file binds the routes that name a declaration to the node on which entity.Join joins their API.

// joiner makes an API an entity.Joinable without an exported field.
type joiner = entity.Joinable

// An unboundRoute waits for entity.Join.
type unboundRoute struct {
	path string
	// add adds the route for the node of ctx. It returns false if that node has not joined the route's declaration.
	add func(ctx context.Context) (isJoined bool)
}

func (r unboundRoute) notJoined() error {
	return fmt.Errorf("gateway: route %q: %w: pass its type or workflow to entity.Join too", r.path, entity.ErrNotJoined)
}

// bind adds the route, or returns why it cannot.
func (r unboundRoute) bind(ctx context.Context) (err error) {
	defer func() {
		p := recover()
		if invalid, isInvalid := p.(routeError); isInvalid {
			err = invalid
		} else if p != nil {
			panic(p)
		}
	}()
	if isJoined := r.add(ctx); !isJoined {
		return r.notJoined()
	}
	return nil
}

// whenJoined adds a route as soon as its target has a node. A route also waits if an earlier one
// does, because some routes must follow others, as that of Run follows that of Status.
//
//go:noinline
func (a *API) whenJoined(path string, target any, add func(context.Context) (isJoined bool)) {
	_, isDeclaration := target.(entity.Joinable)
	r, ctx := unboundRoute{path, add}, context.Background()
	if a.host != nil {
		ctx = work.WithComponents(ctx, a.host.Component)
	} else if isDeclaration || len(a.unbound) > 0 {
		a.unbound = append(a.unbound, r)
		return
	}
	if isJoined := add(ctx); !isJoined {
		panic(r.notJoined().Error())
	}
}

// withClient calls add with the client of a target, once that is known.
func withClient[S any](a *API, path string, to entity.Target[S], add func(*entity.Client[S])) {
	a.whenJoined(path, to, func(ctx context.Context) bool {
		client, isClient := to.(*entity.Client[S])
		if to != nil && !isClient {
			if client = to.From(ctx); client == nil {
				return false
			}
		}
		add(client)
		return true
	})
}

// withRuns is withClient for a workflow.
func withRuns[I, R any](a *API, path string, to workflow.Target[I, R], add func(*workflow.Runs[I, R])) {
	a.whenJoined(path, to, func(ctx context.Context) bool {
		runs := to.From(ctx)
		if runs == nil || runs.Manager == nil {
			return false
		}
		add(runs)
		return true
	})
}

// join binds the waiting routes. Those that it cannot bind stay unbound, so that the API does not serve without them.
func (a *API) join(ctx context.Context, host entity.Host) error {
	if a.host != nil && a.host != host {
		return errors.New("gateway: the API is already joined on another node; make a new API for each node")
	}
	a.host = host
	if a.statusCounts == nil {
		a.statusCounts, a.record = &observe.Of(host).Statuses, outcomes.Of(host.Component)
	}
	waiting := a.unbound
	a.unbound = nil
	var failures []error
	for i, r := range waiting {
		err := r.bind(ctx)
		failures = append(failures, err)
		if errors.Is(err, entity.ErrNotJoined) { // a later Join may bind the rest, in their order
			a.unbound = append(a.unbound, waiting[i:]...)
			break
		} else if err != nil {
			a.unbound = append(a.unbound, r)
		}
	}
	for _, r := range a.allRoutes() {
		if r.series == nil && a.record != nil { // a route of Query has no node of its own
			r.series = a.record.Series(outcomes.Route, r.call.Type, r.pattern)
		}
	}
	return errors.Join(failures...)
}

// refuseUnbound fails every request of an API that was not joined, because a 404 would hide that mistake.
func (a *API) refuseUnbound() error {
	if len(a.unbound) == 0 {
		return nil
	}
	a.warnings().Warn("gateway has routes that are not bound to a node; pass the API to entity.Join, and check its error",
		"unbound", slog.String("path", a.unbound[0].path))
	return &problem{Status: http.StatusInternalServerError, Code: "internal", Detail: "the server has logged the cause"}
}

// carryNode gives a request the node of a joined API, unless its server has done that, as that of package app does.
func (x *exchange) carryNode() {
	if host := x.api.host; host != nil && !work.HasComponents(x.r.Context()) {
		x.r = x.r.WithContext(work.WithComponents(x.r.Context(), host.Component))
	}
}
