package clusterapi

import (
	"errors"
	"net/http"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/web"
)

// Join makes this node join through the member in the form's field address.
func (a *API) Join(r *http.Request) (any, error) {
	address, ok := parseNode(a.Node, r.PostForm.Get("address"))
	if !ok {
		return nil, web.BadRequest("address must be that of a node, such as %s", display.URIOf(a.Node)(troupe.Address{Host: "10.0.0.1", Port: 25520}))
	}
	return a.accepted("Joining "+display.URIOf(a.Node)(address), a.Node.JoinThrough(r.Context(), address))
}

// ChangeMember applies the form's operation to the member in the path.
func (a *API) ChangeMember(r *http.Request) (any, error) {
	return a.changeMember(r, r.PostForm.Get("operation"))
}

// Leave makes the member in the path leave.
func (a *API) Leave(r *http.Request) (any, error) { return a.changeMember(r, "leave") }

// changeMember applies an operation to the member in the path.
func (a *API) changeMember(r *http.Request, operation string) (any, error) {
	ctx := r.Context()
	m, err := a.find(r)
	if err != nil {
		return nil, err
	}
	uri := display.URIOf(a.Node)(m.Address)
	switch strings.ToLower(operation) {
	case "down":
		return a.accepted("Downing "+uri, a.Node.Down(ctx, m.Address))
	case "force-down":
		return a.accepted("Downing "+uri, a.Node.ForceDown(ctx, m.Address))
	case "leave":
		return a.accepted("Leaving "+uri, a.Node.LeaveMember(ctx, m.Address))
	case "drain":
		return web.Message("Draining " + uri), a.Types.Drain(ctx, m.ID, true)
	case "resume":
		return web.Message("Resuming " + uri), a.Types.Drain(ctx, m.ID, false)
	}
	return nil, web.NotSupported("Leave, Down, Force-Down, Drain or Resume")
}

// PrepareShutdown announces to all members that the whole cluster is about to stop.
func (a *API) PrepareShutdown(r *http.Request) (any, error) {
	if !strings.EqualFold(r.PostForm.Get("operation"), "prepare-for-full-shutdown") {
		return nil, web.NotSupported("prepare-for-full-shutdown")
	}
	return a.accepted("Preparing for full cluster shutdown", a.Node.PrepareClusterShutdown(r.Context()))
}

// accepted returns the response to a change of the membership, which does not wait for gossip. A
// node that has stopped takes a request without an error, and does nothing, so that case is checked
// here.
func (a *API) accepted(began string, err error) (any, error) {
	if err == nil && wake.IsClosed(a.Node.Done()) {
		err = troupe.ErrEnding
	}
	if errors.Is(err, troupe.ErrDownRefused) {
		return nil, web.WithStatus(http.StatusConflict, "%v (troupe down --force, or operation=Force-Down)", err)
	}
	if err != nil {
		return nil, web.WithStatus(http.StatusServiceUnavailable, "The node did not accept the request: %v", err)
	}
	return web.Message(began), nil
}
