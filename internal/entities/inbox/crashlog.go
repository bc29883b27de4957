package inbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/entities/inbox/note"
	"github.com/troupe-go/troupe/internal/storage/ringleases"
	"github.com/troupe-go/troupe/store/driver"
)

// lateAfter is the age from which a message may have been delivered by a node that then crashed, even
// if this node has not seen that. It is also how often a marker is renewed.
const lateAfter = time.Second

// A crashLog detects nodes that are lost while they deliver late messages. During such deliveries a
// node keeps one marker in the store, so a marker without its node suggests a crash. That costs about
// one write a second for the whole node, and nothing while messages are delivered promptly.
//
// Each marker also has the time of the latest abandoned marker that its node had seen. If it is
// abandoned in turn, the messages from before that time have outlived two nodes, and are suspects.
// A partition leaves the same evidence, so it only starts the search in poison.go.
type crashLog struct {
	service *Service
	started int64
	rounds  atomic.Int64 // with late messages, in progress
	losses  atomic.Pointer[losses]
	leases  *ringleases.Holders
	lock    chan struct{}

	// The lock, which is held during requests, guards the rest.
	hasMarker bool // there may be a marker
	renewed   time.Time
	lastLoss  int64  // that was known at the renewal
	suspects  int64  // messages due before this time have outlived two crashes
	ring      string // the latest type with ring placement that had late messages
	closed    bool
}

// A marker is stored under its node's UID.
type marker struct {
	at    int64  // when it was renewed
	crash int64  // the time of the latest marker that was then without its node
	ring  string // a type whose lease the node held, if known
}

func (m marker) encode() []byte { return fmt.Appendf(nil, "%d %d %q", m.at, m.crash, m.ring) }

func parseMarker(value []byte) (m marker, ok bool) {
	fields, _ := fmt.Sscanf(string(value), "%d %d %q", &m.at, &m.crash, &m.ring)
	return m, fields >= 2 // release 0.4.0 has stored no ring
}

// losses records when a node last saw the cluster lose a member.
type losses struct {
	view *troupe.View
	lost []troupe.ID // the unreachable, downed and removed members of view
	at   int64       // just after lost was seen to change
}

// seeing returns l after a new view.
func (l losses) seeing(view *troupe.View, now int64) losses {
	down := member.SelectIDs(view.Members, func(m member.Member) bool { return m.Status == troupe.Down })
	lost := slices.Concat(view.Unreachable, down)
	for _, d := range view.Departed {
		lost = append(lost, d.ID)
	}
	if !slices.Equal(lost, l.lost) {
		l.at = now + 1
	}
	return losses{view, lost, l.at}
}

// observeLosses reads the current view, and returns the time of the last loss of a member or a lease.
func (c *crashLog) observeLosses() int64 {
	for {
		old := c.losses.Load()
		view := c.service.link.node.View()
		if old.view == view {
			return max(old.at, c.leases.LastLoss().UnixMicro()+1)
		}
		next := old.seeing(view, now())
		c.losses.CompareAndSwap(old, &next)
	}
}

// hasLate reports whether one of the messages may have been delivered by a node that then crashed.
// Their age does not suffice, because a failover can take less than lateAfter.
func (c *crashLog) hasLate(messages []note.Decoded) bool {
	before := max(c.started, c.observeLosses(), now()-lateAfter.Microseconds())
	return slices.ContainsFunc(messages, func(m note.Decoded) bool { return max(m.Due, m.Sent) < before })
}

// A LateOutbox posts messages whose content may have crashed a node before they were stored. It makes
// them late from their first delivery on, so that a crash during it is detected.
type LateOutbox struct {
	Outbox interface {
		Post(name string, m driver.Message, err error) error
	}
}

// Post implements deliver.Outbox.
func (o LateOutbox) Post(name string, m driver.Message, err error) error {
	m.Sent -= lateAfter.Microseconds() + 1
	return o.Outbox.Post(name, m, err)
}

// enter begins a round with late messages of a type. It returns the time before which messages are suspects.
func (c *crashLog) enter(typ string) int64 {
	c.rounds.Add(1)
	c.lock <- struct{}{}
	defer func() { <-c.lock }()
	lastLoss := c.observeLosses()
	outdated := time.Since(c.renewed) >= lateAfter || c.lastLoss != lastLoss // the lost member may have left a marker
	if c.leases.IsRing(typ) {
		outdated = outdated || c.ring == ""
		c.ring = typ
	}
	if !c.closed && outdated {
		_ = c.service.request("renew the crash marker", c.renew) // logged; messages must flow without it
		c.renewed, c.lastLoss, c.hasMarker = time.Now(), lastLoss, true
	}
	return c.suspects
}

func (c *crashLog) leave() { c.rounds.Add(-1) }

// tenure is shared by all nodes. Each writes only its own key.
func (c *crashLog) tenure() driver.Ownership {
	return driver.Ownership{Shard: driver.Shard{Cluster: c.service.cluster, Type: "troupe.inbox", ID: "crashes"}, Epoch: driver.Epoch{Term: 1}}
}

func markerKey(id troupe.ID) string { return strconv.FormatUint(uint64(id.UID), 16) }

func (c *crashLog) renew(ctx context.Context) error {
	db, t, view := c.service.node.Store(), c.tenure(), c.service.link.node.View()
	entries, err := db.List(ctx, t.Shard, "", driver.MaxPage)
	if err != nil {
		return err
	}
	own, orphans := marker{at: now(), ring: c.ring}, map[string]marker{}
	for _, e := range entries {
		if m, ok := parseMarker(e.Value); ok && !c.alive(view, e.Key, m) {
			orphans[e.Key], own.crash, c.suspects = m, max(own.crash, m.at), max(c.suspects, m.crash)
		}
	}
	for _, e := range entries {
		if m, orphan := orphans[e.Key]; orphan && m.at < c.suspects {
			_, _ = db.Delete(ctx, t, e.Key, e.Revision) // the next renewal tries again
		}
	}
	for {
		e, err := db.Get(ctx, t.Shard, markerKey(view.Self))
		if err == nil {
			_, err = db.Put(ctx, t, markerKey(view.Self), e.Revision, own.encode())
		}
		if _, raced := errors.AsType[*driver.ConflictError](err); !raced { // with a deletion, which changes the revision of missing keys
			return err
		}
	}
}

// alive reports whether the node of a marker still runs. An expired lease counts as a crash, because
// a ring does not wait for the failure detector before it moves the node's messages.
func (c *crashLog) alive(view *troupe.View, key string, m marker) bool {
	if key == markerKey(view.Self) {
		return true
	}
	at := slices.IndexFunc(view.Members, func(node troupe.Member) bool { return markerKey(node.ID) == key })
	if at < 0 {
		return false
	}
	node := view.Members[at]
	return node.Status != troupe.Down && view.Reachable(node.ID) && !c.leases.Lacks(m.ring, node.ID)
}

// tidy deletes the marker if no late message is being delivered. With last, it does so for good.
func (c *crashLog) tidy(ctx context.Context, last bool) error {
	select {
	case c.lock <- struct{}{}:
		defer func() { <-c.lock }()
	case <-ctx.Done():
		return nil
	}
	c.closed = c.closed || last
	if !c.hasMarker || !last && c.rounds.Load() > 0 {
		return nil
	}
	db, t, key := c.service.node.Store(), c.tenure(), markerKey(c.service.node.ID())
	e, err := db.Get(ctx, t.Shard, key)
	if err == nil {
		_, err = db.Delete(ctx, t, key, e.Revision)
	}
	c.renewed, c.hasMarker = time.Time{}, err != nil
	return err
}
