package k8s

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
)

const (
	singleUseLabel = "troupe-single-use"

	clockAllowance  = 7 * 24 * time.Hour // for a server clock that is wrong, or was corrected
	cleanupInterval = 24 * time.Hour
	cleanupTimeout  = time.Minute
)

// singleUse matches the names of the slots of the verdict log, and of the liveness leases. Each contains a cluster's or
// a node's random ID, and nothing is fenced with its token. All other leases must keep their tokens for ever.
var singleUse = regexp.MustCompile(`^[\w-]+/(verdicts/[0-9a-f]{16}/\d+|alive/[0-9a-f]{16}/[^/]+:\d+#\d+)$`)

// A listedLease has the fields of a Lease that decide whether to delete it.
type listedLease struct {
	Metadata struct {
		Name, UID, ResourceVersion string
		CreationTimestamp          time.Time
		ManagedFields              []struct{ Time time.Time }
	}
	Spec struct {
		LeaseDurationSeconds int32
		RenewTime            time.Time
	}
}

// obsolete reports whether the lease had expired long before now, which is the API server's time.
//
// The server records its last write in the managed fields. An administrator can remove those, so the writer's own
// time counts too. It can only postpone the deletion.
func (o listedLease) obsolete(now time.Time) bool {
	written := timing.Later(o.Metadata.CreationTimestamp, o.Spec.RenewTime)
	for _, fields := range o.Metadata.ManagedFields {
		written = timing.Later(written, fields.Time)
	}
	duration := time.Duration(o.Spec.LeaseDurationSeconds) * time.Second
	return now.After(written.Add(duration + clockAllowance))
}

// cleanUpIfDue starts to delete obsolete leases, unless it has done so within cleanupInterval. Leases has no Close
// method, so only cleanupTimeout ends that goroutine.
func (l *Leases) cleanUpIfDue() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Now().Before(l.nextCleanup) {
		return
	}
	l.nextCleanup = time.Now().Add(cleanupInterval)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), cleanupTimeout)
		defer cancel()
		_ = l.deleteObsolete(ctx) // The permissions are optional, and a remaining object does no harm.
	}()
}

// deleteObsolete stops at the first failure and repeats no request, so that it adds no load to a struggling server.
func (l *Leases) deleteObsolete(ctx context.Context) error {
	query := url.Values{"labelSelector": {singleUseLabel + "=true"}, "limit": {"500"}}
	for {
		var page struct {
			Metadata struct{ Continue string }
			Items    []listedLease
		}
		var now time.Time
		list := request{method: http.MethodGet, verb: "list", api: leaseAPI, resource: "leases", suffix: "?" + query.Encode(), serverTime: &now}
		if err := l.client.try(ctx, list, &page); err != nil {
			return err
		}
		for _, o := range page.Items {
			if !o.obsolete(now) {
				continue
			}
			if err := l.deleteUnchanged(ctx, o); err != nil {
				return err
			}
		}
		if page.Metadata.Continue == "" {
			return nil
		}
		query.Set("continue", page.Metadata.Continue)
	}
}

// deleteUnchanged deletes a lease, unless another node has written or deleted it since it was listed.
func (l *Leases) deleteUnchanged(ctx context.Context, o listedLease) error {
	body := fmt.Appendf(nil, `{"preconditions":{"uid":%q,"resourceVersion":%q}}`, o.Metadata.UID, o.Metadata.ResourceVersion)
	r := request{method: http.MethodDelete, verb: "delete", api: leaseAPI, resource: "leases", suffix: "/" + o.Metadata.Name, body: body}
	err := l.client.try(ctx, r, new(struct{}))
	if hasStatus(err, http.StatusConflict) || hasStatus(err, http.StatusNotFound) {
		return nil
	}
	return err
}
