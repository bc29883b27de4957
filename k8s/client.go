// Package k8s discovers nodes and holds leases through the Kubernetes API.
//
// Use [Client.Pods] as troupe.Config.Contacts, and [Client.Leases] as troupe.Config.Leases or
// singleton.Type.Lease. The service account needs to list pods, and to get, create and update
// leases, in its own namespace. If it may also list and delete leases, obsolete ones are deleted.
// [Client.Version] gives troupe.Config.AppVersion. All types are safe for concurrent use.
package k8s

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/textfile"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
)

const (
	defaultAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"
	callTimeout       = 10 * time.Second // of one request with its retries
	maxResponse       = 64 << 20
)

// Config locates the API server. The zero value is right inside a pod.
type Config struct {
	// Server is the API server's https URL. Default: from KUBERNETES_SERVICE_HOST and _PORT.
	Server string
	// AccountDir holds the files token, ca.crt and namespace. The token is read for each request,
	// so it may be rotated. Default: where Kubernetes mounts the service account.
	AccountDir string
}

// A Client calls the API server within one namespace.
type Client struct {
	server, namespace, tokenFile string
	http                         *http.Client
	leases                       *Leases
}

// New reads the configuration. It does not contact the API server.
func New(cfg Config) (*Client, error) {
	if cfg.Server == "" {
		host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
		if host == "" || port == "" {
			return nil, errors.New("k8s: not in a pod: KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set")
		}
		cfg.Server = "https://" + net.JoinHostPort(host, port)
	}
	if u, err := url.Parse(cfg.Server); err != nil || u.Scheme != "https" || u.Host == "" || strings.ContainsAny(cfg.Server, "?#") {
		return nil, errors.New("k8s: Config.Server must have the form https://HOST:PORT")
	}
	dir := cmp.Or(cfg.AccountDir, defaultAccountDir)
	c := &Client{server: strings.TrimRight(cfg.Server, "/"), tokenFile: filepath.Join(dir, "token")}
	_, tokenErr := readText(c.tokenFile)
	namespace, namespaceErr := readText(filepath.Join(dir, "namespace"))
	ca, caErr := readText(filepath.Join(dir, "ca.crt"))
	if err := cmp.Or(tokenErr, namespaceErr, caErr); err != nil {
		return nil, fmt.Errorf("k8s: read the service account (is automountServiceAccountToken off?): %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(ca)) {
		return nil, fmt.Errorf("k8s: ca.crt in %s holds no PEM certificate", dir)
	}
	// With HTTP/1.1 a timeout closes the connection, so a dead server is not asked twice.
	c.http = &http.Client{
		Transport: &http.Transport{
			TLSClientConfig: &tls.Config{RootCAs: roots}, DialContext: (&net.Dialer{Timeout: callTimeout}).DialContext,
			TLSHandshakeTimeout: callTimeout, IdleConnTimeout: 30 * time.Second,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	c.namespace, c.leases = namespace, &Leases{client: c, seen: map[string]observation{}}
	return c, nil
}

func readText(path string) (string, error) {
	b, err := os.ReadFile(path)
	text := strings.TrimSpace(textfile.Decode(b))
	if err == nil && text == "" {
		err = fmt.Errorf("%s is empty", path)
	}
	return text, err
}

// A StatusError is an error response of the API server.
type StatusError struct {
	Code                      int // the HTTP status
	Verb, Resource, Namespace string
	Message                   string // from the server

	retryAfter time.Duration
}

func (e *StatusError) Error() string {
	text := fmt.Sprintf("k8s: %s %s: %d %s: %.400s", e.Verb, e.Resource, e.Code, http.StatusText(e.Code), e.Message)
	if e.Code == http.StatusForbidden {
		text += fmt.Sprintf("; the service account needs a Role that allows %q on %q in namespace %q", e.Verb, e.Resource, e.Namespace)
	}
	return text
}

func (e *StatusError) temporary() bool {
	return e.Code == http.StatusGone || e.Code == http.StatusTooManyRequests || e.Code >= http.StatusInternalServerError
}

func hasStatus(err error, code int) bool {
	e, ok := errors.AsType[*StatusError](err)
	return ok && e.Code == code
}

type request struct {
	method, verb  string
	api, resource string
	suffix        string // a name or a query
	body          []byte
	serverTime    *time.Time // if set, receives the time of the response, or zero if it has none
}

// call sends a request, with backoff after temporary failures. All writes are conditional, so a
// repeated one conflicts instead of being applied twice.
func (c *Client) call(ctx context.Context, r request, response any) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for backoff := 50 * time.Millisecond; ; backoff = timing.Double(backoff, time.Second) {
		err := c.try(ctx, r, response)
		status, answered := errors.AsType[*StatusError](err)
		if err == nil || answered && !status.temporary() {
			return err
		}
		delay := backoff/2 + rand.N(backoff)
		if answered {
			delay = max(delay, status.retryAfter)
		}
		if !wake.Sleep(ctx, delay) {
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}

func (c *Client) try(ctx context.Context, r request, response any) error {
	token, err := readText(c.tokenFile)
	if err != nil {
		return err
	}
	target := c.server + r.api + "/namespaces/" + url.PathEscape(c.namespace) + "/" + r.resource + r.suffix
	req, err := http.NewRequestWithContext(ctx, r.method, target, bytes.NewReader(r.body))
	if err != nil {
		return err
	}
	req.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}, "User-Agent": {"troupe"}}
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(http.MaxBytesReader(nil, resp.Body, maxResponse))
	if err != nil {
		return fmt.Errorf("k8s: %s %s: %w", r.verb, r.resource, err)
	}
	if r.serverTime != nil {
		*r.serverTime, _ = http.ParseTime(resp.Header.Get("Date"))
	}
	if resp.StatusCode/100 == 2 {
		return json.Unmarshal(body, response)
	}
	var status struct{ Message string }
	_ = json.Unmarshal(body, &status) // a proxy may answer with anything
	seconds, _ := strconv.ParseUint(resp.Header.Get("Retry-After"), 10, 16)
	return &StatusError{
		Code: resp.StatusCode, Verb: r.verb, Resource: r.resource, Namespace: c.namespace,
		Message: status.Message, retryAfter: time.Duration(seconds) * time.Second,
	}
}
