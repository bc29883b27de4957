package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"reflect"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/internal/operations/upgraded"
)

// A Call is what a request asks for. For a workflow, Type is workflow.TypePrefix and its name, and Method
// is "start", "status", "cancel", or "signal:" or "signal-or-start:" and the signal's name. For a stream
// it is "stream:" and the stream's name, for an index "list:" and its name, and to open a socket "socket".
// For a [Query], Type is "query" and Method is the route's path.
// The request's PathValue has the value of each wildcard.
type Call struct{ Type, ID, Method string }

// AllowAll authorizes every call. Use it only if everybody who can connect is trusted.
func AllowAll(*http.Request, Call) error { return nil }

// ErrUnauthenticated, returned by an authorization function, gives 401 instead of 403.
var ErrUnauthenticated = errors.New("gateway: missing or invalid credentials")

// ErrForbidden, returned by an authorization function, is an explicit refusal with the status 403. So
// is an entity.Error constant. Other errors also give 403, but they may come from a failed query, so
// socket clients keep reconnecting for a minute before they give up.
var ErrForbidden = errors.New("gateway: the request is not allowed")

// An API is an http.Handler for the listed routes. Add them, and change any field, before it serves. To
// mount it under a prefix, use http.StripPrefix. Its streams and sockets end when their http.Server shuts down.
//
// Pass the API to entity.Join, which binds the routes that name a declaration, and fails if one of those
// is not joined. Until then, such an API answers every request with 500.
type API struct {
	joiner

	Title, Version string        // of the OpenAPI document
	Timeout        time.Duration // to read a body, for a call, and for a write; 10 s
	MaxBody        int64         // in bytes; 256 KiB
	MaxRequests    int64         // in progress, without streams and sockets; 4,096
	MaxStreams     int64         // with sockets; 2,048
	Log            *slog.Logger  // for the errors that clients do not see; slog.Default()

	// Security lists the ways to send credentials, for the OpenAPI document. A client needs one of them.
	Security []SecurityScheme

	// CrossOrigin refuses a browser's writes and sockets from other origins. Add the trusted ones to it.
	CrossOrigin *http.CrossOriginProtection

	authorize func(*exchange, Call) error // returns a problem
	allowsAll bool                        // the authorization function is AllowAll
	statuses  map[string][]*route         // by type
	paths     []*path
	host      entity.Host // nil until the API is joined
	unbound   []unboundRoute
	warnings  func() *drops.Log
	document  func() ([]byte, error)

	requests, streams atomic.Int64
	bodyBytes         atomic.Int64 // see meter
	refused           drops.Counter[string]
	feeds             feeds
	joins             joins
	shares            shares
	statusCounts      *observe.Statuses // nil until a route has a client
	record            *outcomes.Record  // likewise

	mu        sync.Mutex
	shutdowns map[*http.Server]chan struct{} // each is closed when its server begins to shut down
	sockets   map[*http.Server]*upgraded.Set
}

// New returns an API without routes. authorize sees each request before its body is read or an entity
// starts, and must not be nil. An error gives 403, or 401 if it is [ErrUnauthenticated], or 503 if it is
// entity.ErrTemporary, or 413 if it is an http.MaxBytesError. Return [ErrForbidden] to refuse a socket for good.
func New(authorize func(*http.Request, Call) error) *API {
	if authorize == nil {
		panic("gateway: New needs an authorization function, such as gateway.AllowAll")
	}
	a := newAPI(func(x *exchange, call Call) error {
		if err := authorize(x.r, call); err != nil {
			return x.denial(err)
		}
		return nil
	})
	a.allowsAll = reflect.ValueOf(authorize).Pointer() == reflect.ValueOf(AllowAll).Pointer()
	return a
}

// Authenticated is [New] with a function that also returns who has made the request. That becomes the
// caller: entity.Caller returns it in all that the request starts, and the request's Idempotency-Key is
// that caller's own. To admit a request without a caller, return U's zero value.
//
// It panics if entity.WithCaller refuses the type U.
func Authenticated[U entity.Identity](authenticate func(*http.Request, Call) (U, error)) *API {
	if authenticate == nil {
		panic("gateway: Authenticated needs a function")
	}
	if _, err := entity.WithCaller(context.Background(), *new(U)); err != nil {
		panic("gateway: " + err.Error())
	}
	return newAPI(func(x *exchange, call Call) error {
		x.private = true
		caller, err := authenticate(x.r, call)
		if err != nil {
			return x.denial(err)
		}
		return x.continueIn(entity.WithCaller(x.r.Context(), caller))
	})
}

// continueIn gives the request the context with its caller.
func (x *exchange) continueIn(ctx context.Context, err error) error {
	if err != nil {
		return x.hide(err, http.StatusInternalServerError, "internal", "the server has logged the cause")
	}
	x.r = x.r.WithContext(ctx)
	return nil
}

func newAPI(authorize func(*exchange, Call) error) *API {
	a := &API{
		Title: "API", Version: "1", Timeout: 10 * time.Second, MaxBody: 256 << 10, MaxRequests: 4096, MaxStreams: 2048,
		Log: slog.Default(), CrossOrigin: http.NewCrossOriginProtection(), authorize: authorize,
		statuses: map[string][]*route{}, shutdowns: map[*http.Server]chan struct{}{},
		sockets: map[*http.Server]*upgraded.Set{}, feeds: feeds{shared: map[feedKey]*feed{}},
	}
	a.joiner = entityhook.AfterTypes(a.join)
	a.warnings = sync.OnceValue(func() *drops.Log { return drops.NewLog(a.Log) })
	a.document = sync.OnceValues(a.describe)
	return a
}

// Stats are the counters of an [API].
type Stats struct {
	Requests, Streams int64             // in progress; a socket is a stream
	Refused           map[string]uint64 // by the code of the problem, "stalled" and "silent" for dropped clients, and "unencodable-push"
}

// Stats returns the current counters.
func (a *API) Stats() Stats { return Stats{a.requests.Load(), a.streams.Load(), a.refused.Read()} }

// ServeHTTP implements http.Handler.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	x := &exchange{api: a, w: w, r: r, began: time.Now()}
	if err := x.serve(); err != nil {
		x.fail(err)
	}
}

// An exchange is one request and its response.
type exchange struct {
	api   *API
	w     http.ResponseWriter // nil in a socket
	r     *http.Request
	route *route // nil until it is found
	id    string
	arg   any       // that IDFrom has got
	began time.Time // zero once the request is recorded

	private bool // the response may depend on the caller
}

// catchPanic, when deferred, turns a panic of the application's code into a problem.
func (x *exchange) catchPanic(err *error) {
	if p := recover(); p == http.ErrAbortHandler && x.w != nil { //nolint:errorlint // net/http compares it too
		panic(p)
	} else if p != nil {
		*err = x.hide(fmt.Errorf("panic: %v\n%s", p, debug.Stack()), http.StatusInternalServerError, "internal", "the server has logged the cause")
	}
}

func (x *exchange) serve() (err error) {
	defer x.catchPanic(&err)
	if err := x.api.refuseUnbound(); err != nil {
		return err
	}
	if x.r.URL.Path == documentPath {
		return x.serveDocument()
	}
	if x.r.URL.Path == modulePath && x.api.servesModule() {
		return x.serveModule()
	}
	if err := x.findRoute(); err != nil {
		return err
	}
	x.carryNode()
	if x.route.socket != nil {
		return x.serveSocket()
	}
	if err := x.api.checkOrigin(x.r); err != nil {
		return err
	}
	if err := x.api.authorize(x, x.call()); err != nil {
		return err
	}
	return x.route.serve(x)
}

func (x *exchange) call() Call {
	return Call{Type: x.route.call.Type, ID: x.id, Method: x.route.call.Method}
}

func (a *API) checkOrigin(r *http.Request) error {
	if a.CrossOrigin.Check(r) != nil {
		a.warnings().Warn("gateway has refused a request from an untrusted origin; if it is yours, pass it to API.CrossOrigin.AddTrustedOrigin",
			"origin", slog.String("origin", printable.ID(r.Header.Get("Origin"))), slog.String("host", printable.ID(r.Host)))
		return &problem{Status: http.StatusForbidden, Code: "forbidden", Detail: "the request comes from another origin"}
	}
	return nil
}

// traced returns the request's context. Unless a middleware has started a span, it continues the
// client's trace.
func (x *exchange) traced() context.Context {
	ctx := x.r.Context()
	if x.r.Header["Traceparent"] == nil || trace.SpanContextFromContext(ctx).IsValid() {
		return ctx
	}
	return propagation.TraceContext{}.Extract(ctx, propagation.HeaderCarrier(x.r.Header))
}

// marshal encodes a result. Its failure is the application's fault.
func (x *exchange) marshal(result any) (_ []byte, err error) {
	defer x.catchPanic(&err) // here too, because a stream has sent its status
	data, err := json.Marshal(result)
	if err != nil {
		return nil, x.hide(err, http.StatusInternalServerError, "internal", "the call has succeeded, but its result cannot be encoded")
	}
	return data, nil
}

func (x *exchange) respond(status int, result any) error {
	data, err := x.marshal(result)
	if err == nil {
		x.write(status, jsonType, append(data, '\n'))
	}
	return err
}

const (
	jsonType    = "application/json"
	problemType = "application/problem+json"
	streamType  = "text/event-stream"
)

func (x *exchange) write(status int, contentType string, body []byte) {
	const buffered = 2 << 10 // net/http sends this much after the handler has returned
	if len(body) > buffered {
		_ = http.NewResponseController(x.w).SetWriteDeadline(time.Now().Add(x.api.Timeout)) // not every writer has one
	}
	x.writeHeader(status, contentType)
	_, _ = x.w.Write(body) // the client may have gone
}

func (x *exchange) writeHeader(status int, contentType string) {
	h := x.w.Header()
	h["Content-Type"], h["X-Content-Type-Options"] = []string{contentType}, []string{"nosniff"}
	switch {
	case h["Cache-Control"] != nil: // a middleware has decided
	case x.private:
		h["Cache-Control"] = []string{"private, no-store"}
	case x.r.Method == http.MethodGet:
		h["Cache-Control"] = []string{"no-store"}
	}
	countStatus(x, status)
	measure(x, nil) // a problem is recorded already
	x.w.WriteHeader(status)
}
