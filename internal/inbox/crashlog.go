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
	"github.com/troupe-go/troupe/store"
)

// lateAfter is the age from which a message may have been delivered by a node that then crashed. It
// is also how often a marker is renewed.
const lateAfter = time.Second

// A crashLog detects nodes that die while they deliver late messages. During such deliveries a node
// keeps one marker in the store, so a marker without its node is evidence of a crash.
type crashLog struct {
	service *Service
	started int64
	rounds  atomic.Int64 // with late messages, in progress
	lock    chan struct{}

	// The lock, which is held during requests, guards the rest.
	marked   bool // there may be a marker
	renewed  time.Time
	suspects int64 // messages due before this time have outlived two crashes
	closed   bool
}

// A marker is stored under its node's UID.
type marker struct {
	at    int64 // when it was renewed
	crash int64 // the time of the latest marker that was then without its node
}

const markerFormat = "%d %d"

// late reports whether a message is old enough to have been delivered before.
func (c *crashLog) late(m *store.Message) bool {
	return max(m.Due, m.Sent) < max(c.started, now()-lateAfter.Microseconds())
}

// enter begins a round with late messages. It returns the time before which messages are suspects.
func (c *crashLog) enter() int64 {
	c.rounds.Add(1)
	c.lock <- struct{}{}
	defer func() { <-c.lock }()
	if !c.closed && time.Since(c.renewed) >= lateAfter {
		_ = c.service.request("renew the crash marker", c.renew) // logged; messages must flow without it
		c.renewed, c.marked = time.Now(), true
	}
	return c.suspects
}

func (c *crashLog) leave() { c.rounds.Add(-1) }

// tenure is shared by all nodes. Each writes only its own key.
func (c *crashLog) tenure() store.Tenure {
	return store.Tenure{Shard: store.Shard{Cluster: c.service.cluster, Type: "troupe.inbox", ID: "crashes"}, Epoch: store.Epoch{Term: 1}}
}

func markerKey(id troupe.ID) string { return strconv.FormatUint(uint64(id.UID), 16) }

func (c *crashLog) renew(ctx context.Context) error {
	db, t, view := c.service.node.Store(), c.tenure(), c.service.link.node.View()
	entries, err := db.List(ctx, t.Shard, "", store.MaxPage)
	if err != nil {
		return err
	}
	own, orphans := marker{at: now()}, map[string]marker{}
	for _, e := range entries {
		var m marker
		if _, err := fmt.Sscanf(string(e.Value), markerFormat, &m.at, &m.crash); err == nil && !alive(view, e.Key) {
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
			_, err = db.Put(ctx, t, markerKey(view.Self), e.Revision, fmt.Appendf(nil, markerFormat, own.at, own.crash))
		}
		if _, raced := errors.AsType[*store.ConflictError](err); !raced { // with a deletion, which changes the revision of missing keys
			return err
		}
	}
}

func alive(view *troupe.View, key string) bool {
	return key == markerKey(view.Self) || slices.ContainsFunc(view.Members, func(m troupe.Member) bool {
		return markerKey(m.ID) == key && m.Status != troupe.Down && view.Reachable(m.ID)
	})
}

// tidy deletes the marker if no late message is being delivered. With last, it does so for good.
func (c *crashLog) tidy(ctx context.Context, last bool) error {
	select {
	case c.lock <- struct{}{}:
		defer func() { <-c.lock }()
	case <-ctx.Done():
		return nil
	}
	if c.closed = c.closed || last; !c.marked || !last && c.rounds.Load() > 0 {
		return nil
	}
	db, t, key := c.service.node.Store(), c.tenure(), markerKey(c.service.node.ID())
	e, err := db.Get(ctx, t.Shard, key)
	if err == nil {
		_, err = db.Delete(ctx, t, key, e.Revision)
	}
	c.renewed, c.marked = time.Time{}, err != nil
	return err
}
