// Package client calls a service built on package gateway, from a program that is not a member of
// its cluster. It links only the standard library and a WebSocket library.
//
//	c := client.New("https://bank.example", client.Bearer(token))
//	wallet, err := client.Post[Wallet](ctx, c, client.Path("wallets", id, "deposit"), Amount{250})
//
// A call is repeated under one idempotency key until it has an answer or its context ends, and takes
// effect at most once. A call whose context has no deadline gets a minute; [Run] and [Watch] have no
// such limit. Every error is an [*Error]. If it is [ErrOutcomeUnknown], the call may have taken effect.
//
// Use the function that matches the route: [Get], [Post], [Put], [Patch] or [Delete] for an entity,
// [Send] or [Run] for a workflow, [Watch] to follow a view or a run, [Read] for a stream, and [List]
// for an index. [Open] connects to a WebSocket route: subscribe with [OnPush], [OnView] and
// [OnReset], and make calls with [Call].
//
// The options [Bearer], [Prepare], [HTTPClient], [AttemptTimeout] and [OnRetry] are passed to [New],
// and apply to all calls and sockets of that client. [Key] and [Once] apply to one write.
package client

import (
	"errors"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// A Client has the address of a service and the way to reach it. It is safe for concurrent use.
type Client struct {
	base           string
	invalid        error // of the base URL
	http           http.Client
	prepare        []func(*http.Request) error
	onRetry        func(error)
	attemptTimeout time.Duration
	retries        *retryBudget
	now            func() time.Time // the wall clock by which a socket notices a sleep
}

// transport closes an idle connection before package app does, and finds dead HTTP/2 connections,
// which all attempts would share.
var transport = &http.Transport{
	Proxy:               http.ProxyFromEnvironment,
	DialContext:         (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
	TLSHandshakeTimeout: 10 * time.Second,
	ForceAttemptHTTP2:   true,
	HTTP2:               &http.HTTP2Config{SendPingTimeout: 20 * time.Second, PingTimeout: 10 * time.Second},
	MaxIdleConnsPerHost: 64,
	IdleConnTimeout:     50 * time.Second,
}

// New returns a client of the API at baseURL, which includes any prefix of the routes. It does not
// connect. If the URL is invalid, each call returns that error.
func New(baseURL string, options ...Option) *Client {
	c := &Client{base: strings.TrimRight(baseURL, "/"), http: http.Client{Transport: transport}, attemptTimeout: 30 * time.Second, retries: new(retryBudget), now: time.Now}
	u, err := url.Parse(baseURL)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || strings.ContainsAny(baseURL, "?#") {
		c.invalid = errors.New("the base URL must have the form http://HOST:PORT/PREFIX or https://HOST/PREFIX")
	}
	for _, o := range options {
		o(c)
	}
	// A redirect would turn a write into a GET, whose result would pass for that of the write.
	c.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return c
}

// An Option changes a [Client].
type Option func(*Client)

// Bearer sends a token in the header Authorization. For a token that changes, use [Prepare].
func Bearer(token string) Option {
	return Prepare(func(r *http.Request) error {
		r.Header.Set("Authorization", "Bearer "+token)
		return nil
	})
}

// Prepare calls f before each attempt, to set headers such as fresh credentials. The request has the
// values of the call's context. An error of f ends the call. It also ends a socket, unless it is a
// network error: a *net.OpError or a *url.Error.
// A socket that has been open first retries for a minute, unless the error is [ErrUnauthenticated] or [ErrForbidden].
func Prepare(f func(*http.Request) error) Option {
	return func(c *Client) { c.prepare = append(c.prepare, f) }
}

// HTTPClient sends requests with a copy of h, as for private certificates or tracing. Its transport
// must not repeat requests by itself. Redirects are never followed.
func HTTPClient(h *http.Client) Option { return func(c *Client) { c.http = *h } }

// AttemptTimeout sets how long an attempt waits for its response, and a watch for any data. The default
// is 30 s. Keep it above the gateway's Timeout, and above the 15 s between a stream's keep-alives.
func AttemptTimeout(d time.Duration) Option { return func(c *Client) { c.attemptTimeout = d } }

// OnRetry calls f with the error of each attempt that will be repeated, to log or count it.
func OnRetry(f func(error)) Option { return func(c *Client) { c.onRetry = f } }

// Path joins segments into a path, and escapes each, so that any text can be an ID. To pass a view's
// argument, append "?" and the result of [url.Values.Encode].
func Path(segments ...string) string {
	var path strings.Builder
	for _, s := range segments {
		path.WriteByte('/')
		if s == "." || s == ".." {
			path.WriteString(strings.Repeat("%2E", len(s)))
		} else {
			path.WriteString(url.PathEscape(s))
		}
	}
	return path.String()
}
