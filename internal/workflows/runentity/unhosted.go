package runentity

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/pace"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/stream"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

const (
	maxExpiries = 20_000 // of one workflow in one pass
	// hostsKnownAfter is the time in which a node learns of a new member, and forgets its earlier answers.
	hostsKnownAfter = 10 * time.Second
)

// ExpireRemoved has a node delete the overdue runs of workflows that its service no longer declares.
func ExpireRemoved(n *troupe.Node) {
	listing.WatchRemoved(n, func(p *jobs.Pass, typ string) error {
		u := unhostedRuns{node: n, pass: p, db: n.Store(), ring: driver.TypeID{Cluster: n.Name(), Type: typ}, writer: rand.Text()}
		return u.expire()
	})
}

// unhostedRuns deletes the finished runs of a workflow that no member has. It does not join the workflow, because the
// node would then keep shards from hosts that return, and could not join it again with its code.
//
// It writes under the epochs of the shards' last owners, which it reads before it checks that no member has the
// workflow. A later host claims a higher epoch before it loads a run, so the store refuses these writes from then on.
type unhostedRuns struct {
	node    *troupe.Node
	pass    *jobs.Pass
	db      store.Store
	ring    driver.TypeID
	writer  string
	batches int64
}

// expire makes one pass. An unreadable run does not stop the others, and the last such error is returned.
func (u *unhostedRuns) expire() (unreadable error) {
	ids, err := u.overdue()
	if err != nil {
		return err
	}
	tenures, err := u.lastTenures(ids)
	if err != nil {
		return err
	}
	running := pace.Sleep(u.node, hostsKnownAfter, u.node.Done())
	if !running || listing.MayBeJoined(u.node, u.ring.Type) {
		return nil
	}
	for i, id := range ids {
		err := u.pass.Query(func(ctx context.Context) (int, error) { return 1, u.erase(ctx, id, tenures[i]) })
		switch {
		case errors.Is(err, store.ErrStaleEpoch): // a host has returned
			return nil
		case errors.Is(err, errUnreadableRun):
			unreadable = err
		case err != nil:
			return err
		}
	}
	return unreadable
}

// overdue returns the IDs that have a due reminder.
func (u *unhostedRuns) overdue() (ids []string, _ error) {
	after, now := driver.Position{Due: 1}, runlog.Now()
	for len(ids) < maxExpiries {
		var page []driver.Message
		err := u.pass.Query(func(ctx context.Context) (_ int, err error) {
			page, err = u.db.Pending(ctx, u.ring.Cluster, after, now, driver.MaxPage)
			return len(page), err
		})
		if err != nil || len(page) == 0 {
			return ids, err
		}
		for _, m := range page {
			if m.Type == u.ring.Type {
				ids = append(ids, m.Entity)
			}
			after = m.Position
		}
	}
	return ids, nil
}

// lastTenures returns the latest claim of each run's shard.
func (u *unhostedRuns) lastTenures(ids []string) (tenures []driver.Ownership, _ error) {
	var layout shardlayout.Record
	err := u.pass.Query(func(ctx context.Context) (_ int, err error) {
		layout, _, err = shardlayout.Read(ctx, u.node.Store(), u.ring)
		return 0, err
	})
	if err != nil {
		return nil, err
	}
	if layout.Shards == 0 || layout.Next != 0 {
		return nil, errors.New("its shard count is not stored, or is being changed")
	}
	epochs := map[driver.Shard]driver.Epoch{}
	for _, id := range ids {
		shard := u.ring.Shard(strconv.Itoa(placement.JavaHash(id, layout.Shards)))
		if _, known := epochs[shard]; !known {
			epochs[shard], err = u.lastEpoch(shard)
			if err != nil {
				return nil, err
			}
		}
		tenures = append(tenures, driver.Ownership{Shard: shard, Epoch: epochs[shard]})
	}
	return tenures, nil
}

// lastEpoch claims the lowest epoch, which displaces no owner. The refusal names the stored one.
func (u *unhostedRuns) lastEpoch(shard driver.Shard) (driver.Epoch, error) {
	epoch := driver.Epoch{N: 1}
	err := u.pass.Query(func(ctx context.Context) (int, error) {
		err := u.node.Store().Claim(ctx, driver.Ownership{Shard: shard, Epoch: epoch})
		if stale, ok := errors.AsType[*driver.StaleEpochError](err); ok {
			epoch = stale.Highest
			return 0, nil
		}
		return 0, err
	})
	return epoch, err
}

// erase commits what [eraseRun] would, if the run has finished and its timer is its only due message.
func (u *unhostedRuns) erase(ctx context.Context, id string, tenure driver.Ownership) error {
	pages, err := u.db.Receive(ctx, u.ring, []string{id}, runlog.Now())
	if err != nil {
		return err
	}
	due := pages[0].Messages
	if len(due) != 1 || due[0].Reminder != timerReminder {
		return nil
	}
	h, head, err := u.load(ctx, id, tenure.Epoch)
	if err != nil || !h.Status.Finished() {
		return err
	}
	w := engine.Deletion(tenure, id, head)
	w.Mail.Acks = []driver.Ack{{Position: due[0].Position}}
	for _, name := range h.Streams.Of("") {
		data, _, err := entityCalls.Append(nil, entity.Message{Method: stream.ControlMethod, Arg: stream.Control{Delete: true}.Encode()})
		if err != nil {
			return err
		}
		w.Mail.Outbox = append(w.Mail.Outbox, driver.Message{Type: stream.TypePrefix + name, Entity: stream.ID(u.ring.Type, id), Sent: runlog.Now(), Data: data})
	}
	u.batches++
	return u.db.Commit(ctx, driver.Batch{Writer: u.writer, Number: u.batches, Writes: []driver.Write{w}})
}

// entityCalls is the stored form of package entity's messages.
var entityCalls = wire.MustProtocol[entity.Message](wire.Request("call", entity.Message{}))

var errUnreadableRun = errors.New("unreadable run")

func (u *unhostedRuns) load(ctx context.Context, id string, epoch driver.Epoch) (h *runlog.History, head int64, err error) {
	h = new(runlog.History)
	query := driver.Query{Entity: store.EntityKey(id), Limit: driver.MaxPage, Snapshot: true, Epoch: epoch}
	for {
		pages, err := u.db.Load(ctx, u.ring, []driver.Query{query})
		if err != nil {
			return nil, 0, err
		}
		page := pages[0]
		for _, r := range page.Events {
			if err := replay(h, r); err != nil {
				return nil, 0, fmt.Errorf("%w %.80q: event %d: %w", errUnreadableRun, id, r.Seq, err)
			}
			query.After = r.Seq
		}
		if len(page.Events) == 0 || query.After == page.Head {
			return h, page.Head, nil
		}
	}
}

// replay applies a stored event. A damaged log must not end the process.
func replay(h *runlog.History, r driver.Record) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	var e runlog.StoredEvent
	_, err = listing.StoredEvents.Decode(r.Data, &e)
	if err == nil {
		h.Apply(e)
	}
	return err
}
