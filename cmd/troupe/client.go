package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"
	"unicode"

	"github.com/troupe-go/troupe/internal/basics/textfile"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/statepatch"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store/dsn"
)

const (
	requestTimeout = 15 * time.Second
	maxResponse    = 64 << 20
)

// A client calls one node's management API.
type client struct {
	transport       http.RoundTripper
	addr, tokenFile string
	timeout         time.Duration
	readsNeedToken  bool
	knownToken      string // once it has been read; the file may be a pipe
}

// A message is the response to most changes and errors.
type message struct {
	Message string `json:"message"`
}

// A stoppedError is the answer of a node that has stopped while its process still runs.
type stoppedError struct {
	reason string
	left   bool
}

const stoppedPrefix = "This node has stopped: "

func (e *stoppedError) Error() string { return stoppedPrefix + e.reason }

// A statusError is a node's refusal.
type statusError struct {
	code            int
	status, message string
}

func (e *statusError) Error() string { return e.status + ": " + e.message }

// statusOf returns the HTTP status of a refusal, and otherwise 0.
func statusOf(err error) int {
	if refusal, ok := errors.AsType[*statusError](err); ok {
		return refusal.code
	}
	return 0
}

// An errorBody is the response to a failed request.
type errorBody struct{ Message, Code string }

// stopped returns nil unless the node has stopped.
func (b errorBody) stopped() *stoppedError {
	if b.Code != adminjson.CodeLeft && b.Code != adminjson.CodeStopped {
		return nil
	}
	return &stoppedError{strings.TrimPrefix(b.Message, stoppedPrefix), b.Code == adminjson.CodeLeft}
}

var errUnauthorized = fail(exitDenied, "the token is missing or wrong: set TROUPE_TOKEN or --token-file")

// A wholeOverview has the fields of the response that manage.Overview lacks.
type wholeOverview struct {
	manage.Overview
	Lost          []manage.Wait
	BusyKeys      []console.BusyKey
	Versions      map[string]string
	UptimeSeconds map[string]int64
}

func (c *client) overview(ctx context.Context) (manage.Overview, error) {
	o, err := c.wholeOverview(ctx)
	return o.Overview, err
}

func (c *client) wholeOverview(ctx context.Context) (o wholeOverview, err error) {
	err = c.get(ctx, "/cluster/overview", &o)
	if err == nil && o.Self == "" {
		err = fmt.Errorf("%s is not a management port", dsn.Mask(c.addr))
	}
	return o, err
}

// get reads a route. It sends the token only to a node that asks for it.
func (c *client) get(ctx context.Context, path string, into any) error {
	if !c.readsNeedToken {
		if err := c.do(ctx, http.MethodGet, path, "", nil, into); !errors.Is(err, errUnauthorized) {
			return err
		}
		c.readsNeedToken = true
	}
	return c.authorized(ctx, http.MethodGet, path, nil, into)
}

// token returns the management token, which may be empty.
func (c *client) token() (string, error) {
	if c.knownToken != "" {
		return c.knownToken, nil
	}
	token := os.Getenv("TROUPE_TOKEN")
	if c.tokenFile != "" {
		data, err := os.ReadFile(c.tokenFile)
		if err != nil {
			return "", fail(exitUsage, "--token-file: %w", err)
		}
		token = string(data)
	}
	token = strings.TrimSpace(textfile.Decode([]byte(token)))
	if strings.ContainsFunc(token, unicode.IsControl) {
		return "", fail(exitDenied, "the token must be one line of text: check TROUPE_TOKEN or --token-file")
	}
	c.knownToken = token
	return token, nil
}

// authorized makes a request with the token, if there is one. payload is nil, a url.Values or a console.State.
func (c *client) authorized(ctx context.Context, method, path string, payload, into any) error {
	token, err := c.token()
	if err != nil {
		return err
	}
	return c.do(ctx, method, path, token, payload, into)
}

func (c *client) request(ctx context.Context, method, path, token, body string) (*http.Request, error) {
	base := strings.TrimSuffix(strings.TrimRight(c.addr, "/"), "/ui")
	if !strings.Contains(base, "://") {
		base = "http://" + base
	}
	req, err := http.NewRequestWithContext(ctx, method, base+path, strings.NewReader(body))
	if err != nil || req.URL.Host == "" || req.URL.Scheme != "http" && req.URL.Scheme != "https" || strings.ContainsAny(base, "?#") {
		return nil, fail(exitUsage, "--addr %q: use HOST:PORT or an HTTP URL without a query", c.addr)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return req, nil
}

func (c *client) do(ctx context.Context, method, path, token string, payload, into any) error {
	kind, content := "application/json", ""
	switch v := payload.(type) {
	case url.Values:
		kind, content = "application/x-www-form-urlencoded", v.Encode()
	case console.State:
		text, _ := statepatch.Marshal(v) // its State has been parsed
		content = string(text)
	}
	ctx, cancel := context.WithTimeout(ctx, min(c.timeout, requestTimeout))
	defer cancel()
	req, err := c.request(ctx, method, path, token, content)
	if err != nil {
		return err
	}
	if content != "" {
		req.Header.Set("Content-Type", kind)
	}
	// Redirects are not followed: one could turn a change into a successful GET.
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("no answer from %s (set --addr to a management port): %w", req.URL.Host, err)
	}
	defer resp.Body.Close()
	body := json.NewDecoder(io.LimitReader(resp.Body, maxResponse))
	switch resp.StatusCode {
	case http.StatusOK:
		if err := body.Decode(into); err != nil {
			return fmt.Errorf("read the response of %s: %w", req.URL.Redacted(), err)
		}
		return nil
	case http.StatusUnauthorized:
		return errUnauthorized
	}
	var m errorBody
	_ = body.Decode(&m) // an unknown route answers in plain text
	denied := resp.StatusCode == http.StatusForbidden || resp.StatusCode == http.StatusMethodNotAllowed
	if denied && method != http.MethodGet && m.Message != "" {
		return fail(exitDenied, "%s", m.Message)
	}
	// A read-only node has no routes for changes, so it may answer as if the path were wrong.
	if resp.StatusCode == http.StatusNotFound && method != http.MethodGet && m.Message == "" {
		denied = c.askReadOnly(ctx)
	}
	if denied {
		return fail(exitDenied, "the node is read-only: start it with a management token")
	}
	if stopped := m.stopped(); stopped != nil {
		return stopped
	}
	return &statusError{resp.StatusCode, resp.Status, cmp.Or(m.Message, "check that --addr is the management port and base path of a node, and for a change, that the node has a token")}
}

// askReadOnly reports whether the node says that it has no token.
func (c *client) askReadOnly(ctx context.Context) bool {
	var access struct{ HasToken bool }
	err := c.do(ctx, http.MethodGet, "/access", "", nil, &access)
	return err == nil && !access.HasToken
}
