package fence

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// hostsKey is the key, beside a type's layout, of the nodes that access its state.
const hostsKey = "hosts"

// Hosts keeps a type's state to one cluster, and to one data center at a time. Each has its own
// coordinator, so two would give an entity two owners.
type Hosts struct {
	Store store.Store
	View  func() *member.View
	Ring  bool // the type has ring placement on this node
}

// A host is a node that has accessed the state.
type host struct {
	Address     string `json:"address"`
	Incarnation int64  `json:"incarnation"`
	DataCenter  string `json:"dataCenter"`
	Ring        bool   `json:"ring,omitempty"`
}

// excludes reports whether two hosts could own the same shard. A ring's locks hold across data centers.
func (h host) excludes(other host) bool {
	shareLocks := h.Ring && other.Ring
	return h.DataCenter != other.DataCenter && !shareLocks
}

// mayRun needs both sources: a view can lack a new node, and the registration of a running one can expire.
func (h host) mayRun(view *member.View, live []driver.LiveRunner) bool {
	isMember := func(m member.Member) bool { return m.ID.UID == h.Incarnation && m.ID.Address.String() == h.Address }
	isRunner := func(r driver.LiveRunner) bool { return r.Incarnation == h.Incarnation && r.Address == h.Address }
	return slices.ContainsFunc(view.Members, isMember) || slices.ContainsFunc(live, isRunner)
}

// admit returns the hosts that may still run, with self, or an error if one of them excludes self.
func admit(self host, hosts []host, view *member.View, live []driver.LiveRunner) ([]host, error) {
	hosts = slices.DeleteFunc(hosts, func(h host) bool { return !h.mayRun(view, live) })
	if i := slices.IndexFunc(hosts, self.excludes); i >= 0 {
		return nil, fmt.Errorf("%w: the type's state is in use by %s in data center %q, and this node is in %q: "+
			"give all its hosts the same Config.DataCenter, or stop the others first",
			store.ErrBadArgument, hosts[i].Address, hosts[i].DataCenter, self.DataCenter)
	}
	return append(hosts, self), nil
}

// checkCluster fails if another cluster has been bootstrapped in place of this node's. The store gives terms
// to any caller, so a replaced cluster could otherwise fence its successor, whose entities would then show
// stale states until their next writes. One check after a term was reserved covers that whole term,
// because a cluster that is bootstrapped later gets a higher one.
//
// Only live registrations count. Expired ones may be left from an earlier cluster, and this node replaces them
// when it first registers. The check therefore misses a successor whose registrations have expired too.
//
// The error counts as an outage of the store, because a node that finds another cluster's live registrations
// ends at its own next one.
func (h *Hosts) checkCluster(ctx context.Context, name string) error {
	live, err := h.Store.Live(ctx, name)
	own := h.View().Cluster.String()
	if err != nil || len(live) == 0 || live[0].ClusterID == own { // all registrations have the same ID
		return err
	}
	return fmt.Errorf("%w: %w: %q is %s, not %s", store.ErrUnknown, store.ErrOtherCluster, name, live[0].ClusterID, own)
}

// enter records this node as a host, unless a host in another data center may still run.
func (h *Hosts) enter(ctx context.Context, r driver.TypeID) error {
	for attempt := 0; ; attempt++ {
		err := h.tryEnter(ctx, r)
		if !errors.Is(err, store.ErrConflict) {
			return err
		}
		wake.Sleep(ctx, rand.N(timing.Backoff(attempt, time.Millisecond, 256*time.Millisecond)))
	}
}

func (h *Hosts) tryEnter(ctx context.Context, r driver.TypeID) error {
	hosts, at, err := h.read(ctx, r)
	view := h.View()
	self := host{view.Self.Address.String(), view.Self.UID, view.DataCenter, h.Ring}
	if err != nil || slices.Contains(hosts, self) {
		return err
	}
	live, err := h.Store.Live(ctx, r.Cluster)
	if err != nil {
		return err
	}
	hosts, err = admit(self, hosts, view, live)
	if err != nil {
		return err
	}
	value, _ := json.Marshal(hosts) // it has only plain fields
	_, err = h.Store.Put(ctx, shardlayout.Metadata(r), hostsKey, at, value)
	return err
}

func (h *Hosts) read(ctx context.Context, r driver.TypeID) (hosts []host, at store.Revision, err error) {
	e, err := h.Store.Get(ctx, r.Shard(shardlayout.Key), hostsKey)
	if err != nil || !e.Exists() {
		return nil, e.Revision, err
	}
	if err := json.Unmarshal(e.Value, &hosts); err != nil {
		return nil, 0, fmt.Errorf("unreadable list of the hosts of %v: %w", r, err)
	}
	return hosts, e.Revision, nil
}
