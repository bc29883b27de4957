package manage

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
)

// Handler serves n. It also makes n report to the dashboards of other nodes. It may outlive
// n: then /alive, /ready and /startup answer 500. It is an error when the
// options cannot work.
func Handler(n *troupe.Node, o Options) (http.Handler, error) {
	h, err := newHandler(n, typesOf(n), time.Now, o)
	if err != nil {
		return nil, err
	}
	gathererOf(n)
	undeclaredProjectionsOf(n)
	listing.Undeclared(n) // starts the search, also on a node without workflows
	runentity.ExpireRemoved(n)
	return h, nil
}

// node is what the handler reads of a [*troupe.Node], and does with it.
type node interface {
	namer
	View() *troupe.View
	Done() <-chan struct{}
	Paused() bool
	Why() troupe.Why
	Follow(f func(troupe.Event)) (past []troupe.Event, unsubscribe func())
	Log() *slog.Logger

	JoinThrough(ctx context.Context, a troupe.Address) error
	LeaveMember(ctx context.Context, a troupe.Address) error
	Down(ctx context.Context, a troupe.Address) error
	PrepareClusterShutdown(ctx context.Context) error
}

type handler struct {
	base    string
	node    node
	types   types
	guard   guard
	access  access
	health  *healthChecks
	level   *slog.LevelVar
	metrics http.Handler
	calls   bool
	caller  func(context.Context, string) (context.Context, error)
	repairs bool
	streams chan struct{} // one place for each stream of events that may be open
}

func newHandler(n node, ts types, now func() time.Time, o Options) (*handler, error) {
	if err := o.check(); err != nil {
		return nil, fmt.Errorf("serve management: %w", err)
	}
	o = o.withDefaults()
	g := newGuard(o, n.Log(), now)
	return &handler{
		base: o.BasePath, node: n, types: ts, level: o.Level, metrics: o.Metrics, calls: o.AllowCalls,
		repairs: o.AllowRepairs, caller: o.Caller, guard: g, access: newAccess(g, o),
		health:  newHealthChecks(n, ts, now, o),
		streams: make(chan struct{}, o.Streams),
	}, nil
}

// ServeHTTP routes by hand, because [http.ServeMux] would clean the path: a
// member's address may contain "//", escaped or not.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path, ok := strings.CutPrefix(r.URL.EscapedPath(), h.base)
	if !ok {
		http.NotFound(w, r)
		return
	}
	if r = h.access.admit(w, r, path); r == nil {
		return
	}
	t := h.route(path)
	write := t.writes[r.Method]
	switch {
	case t.read == nil && t.writes == nil, t.read == nil && !h.guard.open() && !t.forbidden:
		http.NotFound(w, r)
	case t.read != nil && (r.Method == http.MethodGet || r.Method == http.MethodHead):
		t.read(w, r)
	case write == nil || !h.guard.open():
		h.refuse(w, t, write != nil)
	case r.URL.Query().Has("dryRun"):
		writeError(w, errDryRun)
	case h.guard.admits(w, r):
		r.Body = http.MaxBytesReader(w, r.Body, cmp.Or(t.maxBody, maxBody))
		audited(h.node, path, write, w, r)
	}
}

// A target is what a path stands for: how it is read, and how it is changed, by
// method.
type target struct {
	read   http.HandlerFunc
	writes map[string]http.HandlerFunc
	// forbidden says that a change is answered with 403 in read-only mode, not
	// with 405.
	forbidden bool
	maxBody   int64 // 0 for that of a form
}

// route finds the target of a path; the zero one for nothing. The path is still
// escaped.
func (h *handler) route(path string) target {
	type writes = map[string]http.HandlerFunc
	switch path {
	case "/cluster", "/cluster/":
		return target{}.on(http.MethodPut, withForm(h.prepareShutdown))
	case "/cluster/members", "/cluster/members/":
		return showing(func() any { return membersOf(h.node, h.node.View()) }).on(http.MethodPost, withForm(h.joinMember))
	case "/cluster/shards", "/cluster/shards/":
		return showing(func() any { return shardTypesOf(h.types.regions()) })
	case "/cluster/domain-events":
		return target{read: h.domainEvents}
	case "/bootstrap/seed-nodes":
		return showing(func() any { return seedNodesOf(h.node, h.node.View()) })
	case "/metrics":
		if h.metrics != nil {
			return target{read: h.metrics.ServeHTTP}
		}
	case "/access":
		return target{read: h.describeAccess}
	case "/why":
		return target{read: h.why}
	case "/ready", "/alive", "/startup":
		return target{read: func(w http.ResponseWriter, r *http.Request) { writeHealth(w, r, h.health.ask(r.Context(), path)) }}
	case "/loglevel/slog":
		if h.level != nil {
			return target{read: h.logLevel, writes: writes{http.MethodPut: h.setLogLevel}, forbidden: true}
		}
		return target{}
	}
	if sent, ok := strings.CutPrefix(path, "/cluster/members/"); ok {
		return h.routeMember(sent)
	}
	if sent, ok := strings.CutPrefix(path, "/cluster/shards/"); ok {
		return h.routeShards(sent)
	}
	if n, ok := h.node.(*troupe.Node); ok {
		return h.routeServices(n, path)
	}
	return target{}
}

// routeServices finds the targets that need more of a node than its membership.
func (h *handler) routeServices(n *troupe.Node, path string) target {
	switch path {
	case "/projections", "/projections/":
		return reading(projectionRoutes{node: n}.read)
	case "/replicated-data":
		return routeReplicatedData(n)
	case "/entity", "/entity/state":
		return repairRoutes{n, h.guard, h.repairs}.target(path)
	case "/call", "/call/as":
		return callRoute{n, h.calls, h.streams, h.caller}.target()
	case "/indexes", "/indexes/entries":
		return indexRoutes{n, h.guard}.target(path)
	case "/limits":
		return routeLimits(n)
	}
	if sent, ok := strings.CutPrefix(path, "/projections/"); ok {
		p := projectionRoutes{n, unescape(sent)}
		return reading(p.read).on(http.MethodPut, withForm(p.change))
	}
	if t := routeDashboard(n, h.guard, path); t.read != nil || t.writes != nil {
		return t
	}
	return routeInbox(n, h.guard, path)
}

// routeShards finds the target of a type, or of one of its shards.
func (h *handler) routeShards(sent string) target {
	typeName, rest, inside := strings.Cut(sent, "/")
	switch {
	case !inside:
		return reading(func(*http.Request) (any, error) { return h.shards(unescape(typeName)) })
	case rest == "stats":
		return reading(func(r *http.Request) (any, error) { return h.shardStats(r, unescape(typeName)) })
	case rest == "slow":
		return reading(func(r *http.Request) (any, error) { return h.slowEntities(r, unescape(typeName)) })
	case rest == "" || strings.Contains(rest, "/"):
		return target{}
	}
	return target{}.on(http.MethodPut, withForm(func(r *http.Request) (any, error) { return h.changeShard(r, unescape(typeName), unescape(rest)) }))
}

// refuse answers a method that the target does not have, or not in read-only
// mode.
func (h *handler) refuse(w http.ResponseWriter, t target, readOnly bool) {
	if readOnly && t.forbidden {
		http.Error(w, "changes are not allowed: this node is managed read-only", http.StatusForbidden)
		return
	}
	methods := []string{}
	if t.read != nil {
		methods = append(methods, http.MethodGet, http.MethodHead)
	}
	if h.guard.open() {
		for _, m := range []string{http.MethodPut, http.MethodPost, http.MethodDelete} {
			if t.writes[m] != nil {
				methods = append(methods, m)
			}
		}
	}
	w.Header().Set("Allow", strings.Join(methods, ", "))
	http.Error(w, "HTTP method not allowed, supported methods: "+strings.Join(methods, ", "), http.StatusMethodNotAllowed)
}

// describeAccess tells the dashboard whether to ask for the token, and whether it has the right one.
func (h *handler) describeAccess(w http.ResponseWriter, r *http.Request) {
	if hasToken(r) && !h.guard.valid(r) {
		h.guard.challenge(w, r)
		return
	}
	writeJSON(w, http.StatusOK, map[string]bool{"hasToken": h.guard.open(), "allowRepairs": h.repairs, "readOnly": h.guard.onlyReads(r)})
}

// find looks up the member that a caller wrote.
func (h *handler) find(sent string) (troupe.Member, error) {
	m, ok := find(h.node, h.node.View(), unescape(sent))
	if !ok {
		hint := "name a member of /cluster/members as " + h.node.Name() + "@HOST:PORT, or by its whole URI"
		return m, statusError{http.StatusNotFound, "Member [" + sent + "] not found", hint}
	}
	return m, nil
}

func (h *handler) shards(name string) (any, error) {
	doc, ok := shardsJSONOf(h.types.regions(), name)
	if !ok {
		return nil, withStatus(http.StatusNotFound, "Shard Region %s is not started", name)
	}
	return doc, nil
}

// unescape undoes percent-encoding. [url.URL.EscapedPath] never gives an
// invalid one, so what cannot be decoded was meant as it stands.
func unescape(s string) string {
	if plain, err := url.PathUnescape(s); err == nil {
		return plain
	}
	return s
}
