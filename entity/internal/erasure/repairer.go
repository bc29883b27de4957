package erasure

import (
	"cmp"
	"context"
	"crypto/rand"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/send"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/inventory"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A Repairer sends the repairs of one type from one node. It implements [console.Repairer], partly
// through its journal.
type Repairer struct {
	*engine.Journal
	client     *send.Client
	inbox      *inbox.Service
	db         store.Store
	ring       driver.TypeID // the type's name in the store
	components work.Components
}

// NewRepairer takes the client of a durable type, which must have its journal.
func NewRepairer(c *send.Client, n inbox.Node) *Repairer {
	return &Repairer{c.Journal, c, inbox.Of(n), n.Store(), driver.TypeID{Cluster: n.Name(), Type: c.Type.Name}, n.Component}
}

// NewState returns a pointer to a zero state, or nil if the type is event-sourced.
func (r *Repairer) NewState() any {
	if r.client.Type.Apply != nil {
		return nil
	}
	return r.client.Type.State.New()
}

// Replace has the owner commit a state, or a deletion if with is nil, if the entity has the
// expected sequence number.
func (r *Repairer) Replace(ctx context.Context, id string, expect int64, with *driver.Record) error {
	return r.Repair(ctx, id, console.Repair{Expect: expect, With: with})
}

// Repair is Replace for any kind of request.
func (r *Repairer) Repair(ctx context.Context, id string, request console.Repair) error {
	_, err := r.send(ctx, id, request)
	return err
}

// send asks the owner for a repair, and returns its reply.
func (r *Repairer) send(ctx context.Context, id string, request console.Repair) (reply []byte, err error) {
	const tries = 10 // a repair that arrives just as a start fails gets that start's error
	defer r.client.Invalidate(id, message.RepairMethod)
	m, to := message.Message{Method: message.RepairMethod, Arg: message.Encode(message.Repairs, request)}, r.client.Ref(id)
	send.Stamp(ctx, &m)
	m.Key = cmp.Or(m.Key, rand.Text()) // the entity can then repeat a commit whose outcome is unknown
	for range tries {
		reply, err = actor.AskWithin(ctx, to, m, spec.DefaultTimeout)
		if err == nil {
			return reply, nil
		}
		err = callerr.OfAsk(err, to, message.RepairMethod)
		startMayHaveFailed := engine.IsDamage(err) || callerr.OutcomeOf(err) == callerr.NotHandled && !callerr.TimedOut(err)
		if !startMayHaveFailed {
			break
		}
	}
	return nil, err
}

// hasInbox reports whether a message can have the entity as its recipient. The inbox accepts fewer
// IDs than the journal.
func hasInbox(id string) bool {
	return id != "" && len(id) <= driver.MaxKey
}

func (r *Repairer) inventoryOf(id string) inventory.Entity {
	return inventory.Entity{DB: r.db, Ring: r.ring, ID: id, Orphans: r}
}

// OrphanedTasks implements inventory.Orphans.
func (r *Repairer) OrphanedTasks(ctx context.Context, id string, within time.Duration) (ids []string, more bool, _ error) {
	s := orphanSearch{of: r, id: id, deadline: time.Now().Add(within)}
	err := s.run(ctx)
	return s.found, s.incomplete, err
}

// CancelOpenTasks is the owner's part of an erasure. It adds the cancellation of the entity's tasks
// to the commit that deletes it, because after that commit only a search of all tasks can find
// them. It spares the task that is erasing the entity.
func (r *Repairer) CancelOpenTasks(c *running.Call, erasing string) error {
	if !hasInbox(c.Actor.Name()) {
		return nil
	}
	tx := c.Tx
	if err := tx.Sync(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Actor, spec.DefaultTimeout)
	defer cancel()
	open, err := r.inventoryOf(c.Actor.Name()).Tasks(ctx, maxErasedTasks)
	tx.AllowLarge()
	for _, m := range taskCancellations(open.Items, erasing) {
		err = cmp.Or(err, tx.Post(message.CancelMethod, m, nil))
	}
	return engine.Portable(err, true)
}
