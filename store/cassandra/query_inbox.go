package cassandra

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// inbox stores and reads the messages of single entities.
type inbox struct {
	entities *entities
	relay    *relay
	admitted cql.Cache[string, int64] // each writer's last batch that may be stored in part
}

// Enqueue implements [driver.Inbox]. It refuses a batch before it writes anything. After
// [store.ErrUnknown] some recipients may have their messages, and a repetition stores the rest.
func (in *inbox) Enqueue(ctx context.Context, b driver.MessageBatch) error {
	if err := b.Check(); err != nil {
		return err
	}
	groups := in.groups(&b)
	recipients, err := cql.MapAll(slices.Collect(maps.Keys(groups)), func(p partition) (entity, error) {
		return in.entities.peek(ctx, p, p.db.Quorum)
	})
	if err != nil {
		return err
	}
	if in.admitted.Get(b.Writer) < b.Number {
		backlogs := map[string]driver.Backlog{}
		for _, e := range recipients {
			backlogs[e.ID] = e.backlog()
		}
		if err := b.Admit(func(id string) driver.Backlog { return backlogs[store.EntityKey(id)] }); err != nil {
			return err
		}
	}
	in.admitted.Put(b.Writer, b.Number)
	return cql.ForAll(recipients, func(e entity) error { return in.relay.deliver(ctx, e, groups[e.partition]) })
}

// groups divides a batch in the same way each time that it is repeated.
func (in *inbox) groups(b *driver.MessageBatch) map[partition][]group {
	messages := make([]message, len(b.Messages))
	for i, m := range b.Messages {
		messages[i] = newMessage(m)
	}
	groups := map[partition][]group{}
	for i, run := range cql.Chunks(messages, driver.MaxPage, appendBytes, message.size) {
		t := token{shortHash(b.Writer, b.Number, i), run[len(run)-1].Sent}
		in.relay.address(groups, b.TypeID.Cluster, t, outboxID{}, run)
	}
	return groups
}

// Receive implements [driver.Inbox].
func (in *inbox) Receive(ctx context.Context, r driver.TypeID, ids []string, now int64) ([]driver.MessagePage, error) {
	call := &receive{entities: in.entities, now: now, barriers: map[outboxID]bool{}}
	pages, err := cql.MapAll(ids, func(id string) (driver.MessagePage, error) {
		return call.page(ctx, in.entities.partition(r, store.EntityKey(id)))
	})
	if err != nil {
		return nil, err
	}
	return pages, cql.ForAll(slices.Collect(maps.Keys(call.barriers)), func(o outboxID) error {
		sender := in.entities.partition(driver.TypeID{Cluster: r.Cluster, Type: o.Type}, o.Key)
		return in.relay.finishRows(ctx, sender, o.Rows, sender.db.Quorum)
	})
}

// A receive is one call of Receive.
type receive struct {
	entities *entities
	now      int64

	mu       sync.Mutex
	bytes    int
	barriers map[outboxID]bool // of the messages in its pages
}

func (r *receive) page(ctx context.Context, p partition) (page driver.MessagePage, err error) {
	e, err := r.entities.readWithoutOrphans(ctx, p)
	if err != nil {
		return page, err
	}
	if err := r.entities.readMessages(ctx, &e, immediate, r.filler(&page)); err != nil {
		return page, err
	}
	if timers := e.queues[timed].entries; len(timers) > 0 && timers[0].Due > r.now {
		page.Leave(timers[0].Due)
	} else if err := r.entities.readMessages(ctx, &e, timed, r.filler(&page)); err != nil {
		return page, err
	}
	r.entities.remember(e)
	return page, nil
}

func (r *receive) filler(page *driver.MessagePage) func(messageRow) bool {
	fill := page.Filler(r.now, &r.bytes)
	return func(m messageRow) bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		added := fill(m.body.public())
		if added && m.body.Outbox != (outboxID{}) {
			r.barriers[m.body.Outbox] = true
		}
		return added
	}
}
