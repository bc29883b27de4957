package manage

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
	"github.com/troupe-go/troupe/workflow"
)

// maxCallTimeout is the largest ?timeout= of a call.
const maxCallTimeout = 10 * time.Minute

type callRoute struct {
	node    *troupe.Node
	allowed bool
	streams chan struct{}
	caller  func(context.Context, string) (context.Context, error) // may be nil
}

func (c callRoute) target() target {
	return target{writes: map[string]http.HandlerFunc{http.MethodPost: c.serve}, forbidden: true, maxBody: adminjson.MaxCallBody}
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

func (c callRoute) serve(w http.ResponseWriter, r *http.Request) {
	refuse := func(status int, text string) {
		writeJSON(w, status, adminjson.CallResult{Outcome: entity.NotHandled.String(), Message: text})
	}
	if !c.allowed {
		refuse(http.StatusForbidden, "calls are disabled on this node: start it with -manage-allow-calls or TROUPE_MANAGE_ALLOW_CALLS=true (without package app, set manage.Options.AllowCalls)")
		return
	}
	call, err := c.parse(r)
	if err == nil && r.URL.Query().Has("caller") {
		r, err = c.withCaller(r)
	}
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		refuse(http.StatusRequestEntityTooLarge, "the argument is larger than 1 MiB")
		return
	} else if err != nil {
		refuse(http.StatusBadRequest, err.Error())
		return
	}
	c.node.Log().Info("management call", slog.String("type", r.URL.Query().Get("type")), slog.String("entity", printable.ID(call.id)),
		slog.String("method", call.method.Name), slog.String("from", r.RemoteAddr), slog.String("caller", printable.Text(r.URL.Query().Get("caller"))))
	// The server's own timeouts would cut off a long call. A test's recorder has none.
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
	if !call.watch {
		call.run(w, r)
		return
	}
	select {
	case c.streams <- struct{}{}:
		defer func() { <-c.streams }()
		call.follow(w, r)
	default:
		refuse(http.StatusServiceUnavailable, "too many streams are open: close one, or raise manage.Options.Streams")
	}
}

func (c callRoute) withCaller(r *http.Request) (*http.Request, error) {
	if c.caller == nil {
		return nil, errors.New("this node takes no caller: the application looks one up with manage.Options.Caller")
	}
	name := r.URL.Query().Get("caller")
	ctx, err := c.caller(r.Context(), name)
	if err != nil {
		return nil, fmt.Errorf("the caller %.80q: %w", name, err)
	}
	if ctx == nil || len(extension.CallerOf(ctx)) == 0 {
		return nil, fmt.Errorf("the application has no caller %.80q", name)
	}
	return r.WithContext(ctx), nil
}

func (c callRoute) parse(r *http.Request) (call call, err error) {
	q := r.URL.Query()
	call.id, call.key, call.watch = q.Get("id"), q.Get("key"), q.Get("watch") == "true"
	if q.Get("type") == "" || call.id == "" || q.Get("method") == "" {
		return call, errors.New("a call needs a type, an ID and a method")
	}
	if call.typ, call.method, err = findMethod(c.node, q.Get("type"), q.Get("method")); err != nil {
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
	example, _ := marshal(into) // without one, the message is still clear
	return fmt.Errorf("it is missing; give JSON such as %.300s", example)
}

var callStatus = map[entity.Outcome]int{
	entity.Succeeded: http.StatusOK, entity.Rejected: http.StatusUnprocessableEntity,
	entity.NotHandled: http.StatusServiceUnavailable, entity.Unknown: http.StatusGatewayTimeout,
}

func (c call) run(w http.ResponseWriter, r *http.Request) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(c.timeout + streamWriteWithin))
	ctx, cancel := context.WithTimeout(r.Context(), c.timeout)
	defer cancel()
	if !c.method.View {
		ctx = entity.WithKey(ctx, c.key)
	}
	data, err := c.typ.Call(ctx, c.id, c.method.Name, c.arg)
	writeJSON(w, callStatus[entity.OutcomeOf(err)], c.result(data, err))
}

func (c call) result(data []byte, err error) adminjson.CallResult {
	doc := adminjson.CallResult{Outcome: entity.OutcomeOf(err).String()}
	if err != nil {
		doc.Message = err.Error()
		return doc
	}
	if value, err := c.method.DecodeResult(data); err == nil {
		doc.Result, _ = marshal(value)
	}
	if doc.Result == nil { // the call has succeeded, even if encoding/json refuses its result
		doc.Result = encodedJSON(data, c.typ.Codec)
	}
	if doc.Result == nil {
		doc.Result = []byte(`"base64:` + base64.StdEncoding.EncodeToString(data) + `"`)
	}
	return doc
}

// follow writes a line for each update, and an empty one while there are none.
func (c call) follow(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	lines := make(chan []byte)
	go c.watchLines(ctx, lines)
	setContentType(w, "application/x-ndjson")
	w.Header().Set("X-Accel-Buffering", "no")
	out := http.NewResponseController(w)
	for line, open := []byte(nil), true; open; {
		_ = out.SetWriteDeadline(time.Now().Add(streamWriteWithin))
		if _, err := w.Write(append(line, '\n')); err != nil || out.Flush() != nil {
			return
		}
		select {
		case line, open = <-lines:
		case <-time.After(beatEvery):
			line = nil
		}
	}
}

func (c call) watchLines(ctx context.Context, lines chan<- []byte) {
	defer close(lines)
	for u, err := range c.typ.Watch(ctx, c.id, c.method.Name, c.arg) {
		doc := adminjson.CallResult{Outcome: entity.Succeeded.String(), Deleted: true}
		if !u.Deleted {
			doc = c.result(u.Value, err)
		}
		doc.Seq = u.Seq
		line, _ := marshal(doc) // its Result is valid
		select {
		case lines <- line:
		case <-ctx.Done():
			return
		}
	}
}
