package k8s

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	leaseAPI    = "/apis/coordination.k8s.io/v1"
	microTime   = "2006-01-02T15:04:05.000000Z"
	maxObserved = 4096

	checkTimeout = time.Second
)

// Leases implements [store.Leases] with Lease objects.
//
// The API server does not expire them, and the nodes' wall clocks are not trusted. A lease has
// expired once this process has seen it unchanged for its whole duration, which is rounded up to
// seconds. The fencing token is spec.leaseTransitions, so deleting the object resets it.
//
// Leases deletes only the objects that record the removal or the liveness of cluster members, a week
// after they have expired. It does so in the background, if the service account may list and delete leases.
type Leases struct {
	client   *Client
	writable atomic.Bool // the permissions to write have been checked

	mu          sync.Mutex
	seen        map[string]observation
	nextCleanup time.Time
}

// An observation is the version of a lease that this process saw last.
type observation struct {
	version string
	since   time.Time
	written bool // by this process, after since
}

type lease struct {
	// Metadata is sent back unchanged. Its resourceVersion makes an update conditional, and its
	// uid keeps an update from recreating a deleted object.
	Metadata map[string]any `json:"metadata"`
	Spec     struct {
		Holder    string      `json:"holderIdentity,omitempty"`
		Seconds   int32       `json:"leaseDurationSeconds,omitempty"`
		RenewTime string      `json:"renewTime,omitempty"`
		Token     store.Token `json:"leaseTransitions"`
	} `json:"spec"`
}

func (o *lease) version() string { v, _ := o.Metadata["resourceVersion"].(string); return v }

func (o *lease) labelIfNew(label string) {
	if o.version() == "" {
		o.Metadata["labels"] = map[string]string{label: "true"}
	}
}

// Leases returns the leases of the client's namespace.
func (c *Client) Leases() *Leases { return c.leases }

// Acquire implements [store.Leases]. If the response to an earlier attempt was lost, it extends the
// lease, because it cannot tell how much of it is left.
func (l *Leases) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.LeaseState, error) {
	if err := driver.CheckLease(name, owner, ttl); err != nil {
		return store.LeaseState{}, err
	}
	return l.update(ctx, name, func(h store.LeaseState, written bool) (*store.LeaseState, error) {
		switch {
		case h.Owner == "":
			h.Token++
		case h.Owner != owner:
			return nil, &store.HeldError{Name: name, By: h.Owner, For: h.Left}
		case written:
			return nil, nil
		}
		return &store.LeaseState{Owner: owner, Token: h.Token, Left: ttl}, nil
	})
}

// Renew implements [store.Leases].
func (l *Leases) Renew(ctx context.Context, name, owner string, token store.Token, ttl time.Duration) (store.LeaseState, error) {
	if err := driver.CheckLease(name, owner, ttl); err != nil {
		return store.LeaseState{}, err
	}
	return l.update(ctx, name, func(h store.LeaseState, _ bool) (*store.LeaseState, error) {
		if h.Owner != owner || h.Token != token {
			return nil, fmt.Errorf("%w: %s does not hold %q with token %d", store.ErrLeaseLost, owner, name, token)
		}
		return &store.LeaseState{Owner: owner, Token: token, Left: ttl}, nil
	})
}

// Release implements [store.Leases].
func (l *Leases) Release(ctx context.Context, name, owner string, token store.Token) error {
	if err := driver.CheckLease(name, owner, time.Second); err != nil {
		return err
	}
	_, err := l.update(ctx, name, func(h store.LeaseState, _ bool) (*store.LeaseState, error) {
		if h.Owner != owner || h.Token != token {
			return nil, nil
		}
		return &store.LeaseState{Token: token}, nil
	})
	return err
}

// Holder implements [store.Leases]. It also fails if the service account may not write leases, or if an
// admission policy refuses them. A node only reads the verdict log until a member fails, which is too late
// to find out.
func (l *Leases) Holder(ctx context.Context, name string) (store.LeaseState, error) {
	h, err := l.update(ctx, name, func(store.LeaseState, bool) (*store.LeaseState, error) { return nil, nil })
	if err == nil && !l.writable.Load() {
		if err := l.checkWrites(ctx, name); err != nil {
			return store.LeaseState{}, fmt.Errorf("%w: %w", store.ErrUnknown, err)
		}
	}
	return h, err
}

// checkWrites creates and updates a lease as a dry run, which passes through authorization and admission
// policies. Without a clear answer, the next call checks again.
func (l *Leases) checkWrites(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	object := objectName(name)
	o := lease{Metadata: map[string]any{"name": object}}
	if singleUse.MatchString(name) {
		o.labelIfNew(singleUseLabel)
	}
	o.Spec.Holder, o.Spec.Seconds, o.Spec.Token, o.Spec.RenewTime = "troupe", 1, 1, time.Now().UTC().Format(microTime)
	body, err := json.Marshal(o)
	if err != nil {
		return err
	}
	for _, r := range []request{
		{method: http.MethodPost, verb: "create", api: leaseAPI, resource: "leases", suffix: "?dryRun=All", body: body},
		{method: http.MethodPut, verb: "update", api: leaseAPI, resource: "leases", suffix: "/" + object + "?dryRun=All", body: body},
	} {
		switch err := l.client.try(ctx, r, new(lease)); {
		case err == nil, hasStatus(err, http.StatusConflict):
		case r.method == http.MethodPut && hasStatus(err, http.StatusUnprocessableEntity): // The lease exists, and the body has no version.
		case isRefusal(err):
			return err
		default:
			return nil
		}
	}
	l.writable.Store(true)
	return nil
}

// isRefusal reports whether the server's answer is one with which authorization, an admission policy or a webhook denies a request.
func isRefusal(err error) bool {
	denials := []int{http.StatusBadRequest, http.StatusForbidden, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity}
	return slices.ContainsFunc(denials, func(status int) bool { return hasStatus(err, status) })
}

// update reads a lease and writes what decide returns, if anything. It starts over on a conflict.
func (l *Leases) update(ctx context.Context, name string, decide func(h store.LeaseState, written bool) (*store.LeaseState, error)) (store.LeaseState, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	object := objectName(name)
	for {
		o := lease{Metadata: map[string]any{"name": object}}
		sent := time.Now()
		err := l.client.call(ctx, request{method: http.MethodGet, verb: "get", api: leaseAPI, resource: "leases", suffix: "/" + object}, &o)
		if err != nil && !hasStatus(err, http.StatusNotFound) {
			return store.LeaseState{}, fmt.Errorf("%w: %w", store.ErrUnknown, err)
		}
		if singleUse.MatchString(name) {
			o.labelIfNew(singleUseLabel)
			l.cleanUpIfDue()
		}
		seen := l.observe(object, observation{version: o.version(), since: time.Now()})
		h := store.LeaseState{Token: o.Spec.Token}
		if left := time.Duration(o.Spec.Seconds)*time.Second - max(0, sent.Sub(seen.since)); left > 0 && o.Spec.Holder != "" {
			h.Owner, h.Left = o.Spec.Holder, left
		}
		next, err := decide(h, seen.written)
		if next == nil {
			return h, err
		}
		if err := l.write(ctx, object, o, *next); err == nil {
			return *next, nil
		} else if !hasStatus(err, http.StatusConflict) {
			return store.LeaseState{}, fmt.Errorf("%w: %w", store.ErrUnknown, err)
		}
	}
}

func (l *Leases) write(ctx context.Context, object string, o lease, h store.LeaseState) (err error) {
	sent := time.Now()
	o.Spec.Holder, o.Spec.Token = h.Owner, h.Token
	o.Spec.Seconds, o.Spec.RenewTime = int32((h.Left+time.Second-1)/time.Second), sent.UTC().Format(microTime)
	r := request{method: http.MethodPost, verb: "create", api: leaseAPI, resource: "leases"}
	if o.version() != "" {
		r.method, r.verb, r.suffix = http.MethodPut, "update", "/"+object
	}
	if r.body, err = json.Marshal(o); err != nil {
		return err
	}
	if err = l.client.call(ctx, r, &o); err == nil {
		l.observe(object, observation{version: o.version(), since: sent, written: true})
	}
	return err
}

// observe records a version and returns its first observation. Forgetting one only delays expiry.
func (l *Leases) observe(object string, now observation) observation {
	l.mu.Lock()
	defer l.mu.Unlock()
	before, known := l.seen[object]
	if known && before.version == now.version {
		return before
	}
	if !known && len(l.seen) >= maxObserved {
		clear(l.seen)
	}
	l.seen[object] = now
	return now
}

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

// objectName maps a lease name to a DNS label. The hash keeps similar names distinct.
func objectName(name string) string {
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("troupe-%.39s-%x", notInName.ReplaceAllString(strings.ToLower(name), "-"), sum[:8])
}
