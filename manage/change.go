package manage

import (
	"cmp"
	"context"
	"errors"
	"mime"
	"net/http"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/wake"
)

const (
	// maxBody bounds the body of a request, in bytes: forms of one short field.
	maxBody = 16 << 10
	// changeWithin bounds how long a change waits for the node to take note of it.
	changeWithin = 5 * time.Second
)

func (h *handler) joinMember(r *http.Request) (any, error) {
	a, ok := parseNode(h.node, r.PostForm.Get("address"))
	if !ok {
		return nil, badRequest("address must be that of a node, such as %s", uriOf(h.node)(troupe.Address{Host: "10.0.0.1", Port: 25520}))
	}
	return h.accepted("Joining "+uriOf(h.node)(a), h.node.JoinThrough(r.Context(), a))
}

func (h *handler) routeMember(sent string) target {
	show := func(*http.Request) (any, error) {
		m, err := h.find(sent)
		return memberOf(m, uriOf(h.node)), err
	}
	change := func(r *http.Request) (any, error) {
		return h.changeMember(r.Context(), sent, r.PostForm.Get("operation"))
	}
	leave := func(r *http.Request) (any, error) { return h.changeMember(r.Context(), sent, "leave") }
	return reading(show).on(http.MethodPut, withForm(change)).on(http.MethodDelete, leave)
}

func (h *handler) changeMember(ctx context.Context, sent, operation string) (any, error) {
	m, err := h.find(sent)
	if err != nil {
		return nil, err
	}
	uri := uriOf(h.node)(m.Address)
	switch strings.ToLower(operation) {
	case "down":
		return h.accepted("Downing "+uri, h.node.Down(ctx, m.Address))
	case "leave":
		return h.accepted("Leaving "+uri, h.node.LeaveMember(ctx, m.Address))
	case "drain":
		return messageBody{"Draining " + uri}, h.types.drain(ctx, m.ID, true)
	case "resume":
		return messageBody{"Resuming " + uri}, h.types.drain(ctx, m.ID, false)
	}
	return nil, notSupported("Leave, Down, Drain or Resume")
}

func (h *handler) prepareShutdown(r *http.Request) (any, error) {
	if !strings.EqualFold(r.PostForm.Get("operation"), "prepare-for-full-shutdown") {
		return nil, notSupported("prepare-for-full-shutdown")
	}
	return h.accepted("Preparing for full cluster shutdown", h.node.PrepareClusterShutdown(r.Context()))
}

// accepted returns the response to a change of the membership. If the node has not taken note of it in time, or has
// ended, nothing was begun.
func (h *handler) accepted(began string, err error) (any, error) {
	if err == nil && wake.IsClosed(h.node.Done()) {
		err = troupe.ErrEnding
	}
	if err != nil {
		return nil, withStatus(http.StatusServiceUnavailable, "The node did not accept the request: %v", err)
	}
	return messageBody{began}, nil
}

func asksForDryRun(r *http.Request) bool {
	return cmp.Or(r.PostFormValue("dryRun"), "false") != "false"
}

var errDryRun = withStatus(http.StatusBadRequest, "Nothing was changed: only the forms of a Restart and of PUT /dead-letters without an ID take dryRun")

// withForm calls readForm before serve.
func withForm(serve endpoint) endpoint {
	return func(r *http.Request) (any, error) {
		if err := readForm(r); err != nil {
			return nil, err
		}
		return serve(r)
	}
}

// readForm is parseForm for a change that has no dry run. Ignoring that field would make the change.
func readForm(r *http.Request) error {
	err := parseForm(r)
	if err == nil && asksForDryRun(r) {
		return errDryRun
	}
	return err
}

// parseForm reads the fields of a body, URL-encoded or multipart. A body without a type has no fields.
func parseForm(r *http.Request) (err error) {
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	switch kind {
	case "application/x-www-form-urlencoded":
		err = r.ParseForm()
	case "multipart/form-data":
		err = r.ParseMultipartForm(maxBody)
	case "":
	default:
		return withStatus(http.StatusUnsupportedMediaType, "Send the form as application/x-www-form-urlencoded or multipart/form-data")
	}
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return withStatus(http.StatusRequestEntityTooLarge, "The form is larger than 16 KiB")
	}
	if err != nil {
		return withStatus(http.StatusBadRequest, "The form cannot be read: %v", err)
	}
	return nil
}
