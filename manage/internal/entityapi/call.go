package entityapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/strictjson"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/workflow"
)

// maxCallTimeout is the largest ?timeout= of a call.
const maxCallTimeout = 10 * time.Minute

// Calls lets an operator call a method of an entity, watch a view, or start a run.
type Calls struct {
	Node    *troupe.Node
	Streams chan struct{}                                          // holds a token for each open stream, so its capacity bounds them
	Caller  func(context.Context, string) (context.Context, error) // may be nil
}

// A call is a validated request.
type call struct {
	typ     *console.Type
	method  console.Method
	id, key string
	arg     []byte
	watch   bool
	timeout time.Duration
}

// Serve makes one call. It logs the call itself, because a call may be a read, and so is not in the
// audit log.
func (c Calls) Serve(w http.ResponseWriter, r *http.Request) {
	call, err := c.parse(r)
	if err == nil && r.URL.Query().Has("caller") {
		r, err = c.withCaller(r)
	}
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		web.RefuseCall(w, http.StatusRequestEntityTooLarge, "the argument is larger than 1 MiB")
		return
	} else if err != nil {
		web.RefuseCall(w, http.StatusBadRequest, err.Error())
		return
	}
	c.Node.Log().Info("management call", slog.String("type", r.URL.Query().Get("type")), slog.String("entity", printable.ID(call.id)),
		slog.String("method", call.method.Name), slog.String("from", r.RemoteAddr), slog.String("caller", printable.Text(r.URL.Query().Get("caller"))))
	// The server's own timeouts would cut off a long call. A test's recorder has none.
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
	if !call.watch {
		call.run(w, r)
		return
	}
	select {
	case c.Streams <- struct{}{}:
		defer func() { <-c.Streams }()
		call.follow(w, r)
	default:
		web.RefuseCall(w, http.StatusServiceUnavailable, "too many streams are open: close one, or raise manage.Options.Streams")
	}
}

// withCaller returns the request with the caller that the application has under the name ?caller=.
func (c Calls) withCaller(r *http.Request) (*http.Request, error) {
	if c.Caller == nil {
		return nil, errors.New("this node takes no caller: the application looks one up with manage.Options.Caller")
	}
	name := r.URL.Query().Get("caller")
	ctx, err := c.Caller(r.Context(), name)
	if err != nil {
		return nil, fmt.Errorf("the caller %.80q: %w", name, err)
	}
	if ctx == nil || len(extension.CallerOf(ctx)) == 0 {
		return nil, fmt.Errorf("the application has no caller %.80q", name)
	}
	return r.WithContext(ctx), nil
}

// parse validates a request, and encodes its argument with the type's codec.
func (c Calls) parse(r *http.Request) (call call, err error) {
	q := r.URL.Query()
	call.id, call.key, call.watch = q.Get("id"), q.Get("key"), q.Get("watch") == "true"
	if q.Get("type") == "" || call.id == "" || q.Get("method") == "" {
		return call, errors.New("a call needs a type, an ID and a method")
	}
	if call.typ, call.method, err = findMethod(c.Node, q.Get("type"), q.Get("method")); err != nil {
		return call, err
	}
	switch call.timeout, err = time.ParseDuration(cmp.Or(q.Get("timeout"), entity.DefaultTimeout.String())); {
	case err != nil || call.timeout <= 0 || call.timeout > maxCallTimeout:
		return call, fmt.Errorf("the timeout must be a positive duration of at most %v", maxCallTimeout)
	case call.watch && !call.method.View:
		return call, fmt.Errorf("%q is a method, and only a view can be watched", call.method.Name)
	case !call.typ.Durable && call.key != "":
		return call, errors.New("the type is in memory, so it has no idempotency keys")
	}
	body, err := io.ReadAll(r.Body)
	if err == nil {
		call.arg, err = call.method.Argument(func(into any) error { return decodeArgument(body, into) })
	}
	if err != nil {
		return call, fmt.Errorf("the argument of %q: %w", call.method.Name, err)
	}
	return call, nil
}

// findMethod returns a method that an operator may call. Its error lists the methods if the name is
// unknown.
func findMethod(n *troupe.Node, typeName, name string) (*console.Type, console.Method, error) {
	if strings.HasPrefix(typeName, workflow.TypePrefix) && name == console.StartRun {
		return findStart(n, typeName)
	}
	typ := console.Find(n.Component, typeName)
	if strings.HasPrefix(typeName, workflow.TypePrefix) || strings.HasPrefix(typeName, "task.") {
		return nil, console.Method{}, errors.New("the methods of tasks and workflows are internal, and cannot be called")
	} else if typ == nil {
		return nil, console.Method{}, fmt.Errorf("this node has no type %.80q of package entity", typeName)
	}
	m, declared := typ.Methods[name]
	if !declared {
		names := slices.DeleteFunc(sorting.Keys(typ.Methods), func(name string) bool { return typ.Methods[name].Argument == nil })
		return nil, m, fmt.Errorf("%s has no method %.80q; it has: %s", typeName, name, strings.Join(names, ", "))
	} else if m.Argument == nil {
		return nil, m, fmt.Errorf("%q takes the result of a task or a request, and cannot be called", name)
	}
	return typ, m, nil
}

// findStart returns the method that starts a run of a workflow.
func findStart(n *troupe.Node, typeName string) (*console.Type, console.Method, error) {
	typ := console.Find(n.Component, console.StarterOf(typeName))
	if typ == nil {
		return nil, console.Method{}, fmt.Errorf("this node does not declare a workflow %.80q", strings.TrimPrefix(typeName, workflow.TypePrefix))
	}
	return typ, typ.Methods[console.StartRun], nil
}

// decodeArgument accepts an empty body only for an argument that has no content.
func decodeArgument(body []byte, into any) error {
	if len(bytes.TrimSpace(body)) > 0 {
		return strictjson.DecodeInput(body, into)
	} else if reflect.TypeOf(into).Elem().Size() == 0 {
		return nil
	}
	example, _ := display.Marshal(into) // without one, the message is still clear
	return fmt.Errorf("it is missing; give JSON such as %.300s", example)
}

// callStatus maps the outcome of a call to the status of its response, so that a client can tell
// whether it may repeat the call.
var callStatus = map[entity.Outcome]int{
	entity.Succeeded: http.StatusOK, entity.Rejected: http.StatusUnprocessableEntity,
	entity.NotHandled: http.StatusServiceUnavailable, entity.Unknown: http.StatusGatewayTimeout,
}

// run makes the call, and answers with its outcome.
func (c call) run(w http.ResponseWriter, r *http.Request) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(c.timeout + web.WriteWithin))
	ctx, cancel := context.WithTimeout(r.Context(), c.timeout)
	defer cancel()
	if !c.method.View {
		ctx = entity.WithKey(ctx, c.key)
	}
	data, err := c.typ.Call(ctx, c.id, c.method.Name, c.arg)
	web.WriteJSON(w, callStatus[entity.OutcomeOf(err)], c.result(data, err))
}

// result converts the result of a call. It falls back to the encoded bytes if the value has no JSON
// form.
func (c call) result(data []byte, err error) adminjson.CallResult {
	doc := adminjson.CallResult{Outcome: entity.OutcomeOf(err).String()}
	if err != nil {
		doc.Message = err.Error()
		return doc
	}
	if value, err := c.method.DecodeResult(data); err == nil {
		doc.Result, _ = display.Marshal(value)
	}
	if doc.Result == nil { // the call has succeeded, even if encoding/json refuses its result
		doc.Result = display.EncodedJSON(data, c.typ.Codec)
	}
	if doc.Result == nil {
		doc.Result = []byte(`"base64:` + base64.StdEncoding.EncodeToString(data) + `"`)
	}
	return doc
}

// follow streams the updates of a view as lines of JSON. It writes an empty line while there are
// none, so that proxies keep the connection, and a client that has gone is noticed.
func (c call) follow(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	lines := make(chan []byte)
	go c.watchLines(ctx, lines)
	web.SetContentType(w, "application/x-ndjson")
	w.Header().Set("X-Accel-Buffering", "no")
	out := http.NewResponseController(w)
	for line, open := []byte(nil), true; open; {
		_ = out.SetWriteDeadline(time.Now().Add(web.WriteWithin))
		if _, err := w.Write(append(line, '\n')); err != nil || out.Flush() != nil {
			return
		}
		select {
		case line, open = <-lines:
		case <-time.After(web.BeatEvery):
			line = nil
		}
	}
}

// watchLines sends a line for each update until ctx ends, and then closes lines.
func (c call) watchLines(ctx context.Context, lines chan<- []byte) {
	defer close(lines)
	for u, err := range c.typ.Watch(ctx, c.id, c.method.Name, c.arg) {
		doc := adminjson.CallResult{Outcome: entity.Succeeded.String(), Deleted: true}
		if !u.Deleted {
			doc = c.result(u.Value, err)
		}
		doc.Seq = u.Seq
		line, _ := display.Marshal(doc) // its Result is valid
		select {
		case lines <- line:
		case <-ctx.Done():
			return
		}
	}
}
