package erasure

import (
	"context"
	"slices"
	"strings"
	"time"

	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A TaskState is the stored state of a task's entity.
type TaskState interface {
	// StartedBy returns the request that has started the task, or the zero request if it has ended.
	StartedBy() message.Request
}

// tasksAtOnce limits the tasks in one read, because each comes with its argument.
const tasksAtOnce = 100

// An orphanSearch finds the tasks that an entity had started before it was deleted. A deletion
// removes the entity's record of them, so the search reads the pending starts of tasks, and then
// the stored tasks of each kind that the node has joined. In that order, it also finds a task whose
// start is handled meanwhile.
type orphanSearch struct {
	of       *Repairer
	id       string
	deadline time.Time

	found      []string
	incomplete bool // the deadline has passed
}

// run searches only if the entity was ever deleted. With the option Purge, one that has no rows may
// have been.
func (s *orphanSearch) run(ctx context.Context) error {
	histories, err := s.load(ctx, s.of.ring, []string{s.id})
	if err != nil {
		return err
	}
	mayBePurged := s.of.client.Type.Settings.Purge && histories[0].Head == 0
	if histories[0].Snapshot.Origin == 0 && !mayBePurged {
		return nil
	}
	if err := s.searchStarts(ctx); err != nil {
		return err
	}
	for name, typ := range console.WithPrefix(s.of.components, message.TaskPrefix) {
		if typ.Repairer == nil {
			continue
		}
		err := s.searchKind(ctx, driver.TypeID{Cluster: s.of.ring.Cluster, Type: name}, typ.Repairer)
		if err != nil {
			return err
		}
	}
	return nil
}

// searchStarts looks through the pending messages of the whole cluster.
func (s *orphanSearch) searchStarts(ctx context.Context) error {
	db := s.of.db
	for after := (driver.Position{}); time.Now().Before(s.deadline); {
		page, err := db.Pending(ctx, s.of.ring.Cluster, after, 0, driver.MaxPage)
		if err != nil || len(page) == 0 {
			return err
		}
		for kind, ids := range tasksAmong(page) {
			if err := s.addStarts(ctx, db, driver.TypeID{Cluster: s.of.ring.Cluster, Type: kind}, ids); err != nil {
				return err
			}
		}
		after = page[len(page)-1].Position
	}
	s.incomplete = true
	return nil
}

// tasksAmong returns, by type, the distinct tasks to which some messages go.
func tasksAmong(messages []driver.Message) map[string][]string {
	tasks := map[string][]string{}
	for _, m := range messages {
		if strings.HasPrefix(m.Type, message.TaskPrefix) && !slices.Contains(tasks[m.Type], m.Entity) {
			tasks[m.Type] = append(tasks[m.Type], m.Entity)
		}
	}
	return tasks
}

// addStarts adds those of some tasks whose inbox has a start from the entity.
func (s *orphanSearch) addStarts(ctx context.Context, db store.Store, kind driver.TypeID, ids []string) error {
	for len(ids) > 0 && ctx.Err() == nil {
		batch := ids[:min(len(ids), tasksAtOnce)]
		ids = ids[len(batch):]
		inboxes, err := db.Receive(ctx, kind, batch, 0)
		if err != nil {
			return err
		}
		for i, page := range inboxes {
			s.addIfOwn(batch[i], startIn(page.Messages))
			if len(page.Messages) == 0 && page.Next == 1 { // the other inboxes have filled the answer
				ids = append(ids, batch[i])
			}
		}
	}
	return ctx.Err()
}

// startIn returns the request that starts a task, or the zero request if its inbox has none.
func startIn(messages []driver.Message) message.Request {
	for _, stored := range messages {
		m, _ := message.Protocol.Decode(stored.Data, nil) // an undecodable message starts nothing
		if m.Method == message.RequestPrefix+message.StartMethod {
			r, _, _ := message.Requests.Decode(m.Arg)
			return r
		}
	}
	return message.Request{}
}

func (s *orphanSearch) addIfOwn(task string, from message.Request) {
	if from.Type == s.of.ring.Type && string(from.Entity) == s.id {
		s.found = append(s.found, task)
	}
}

// searchKind looks through the stored tasks of one kind.
func (s *orphanSearch) searchKind(ctx context.Context, kind driver.TypeID, states console.Repairer) error {
	for after := ""; time.Now().Before(s.deadline); {
		ids, next, err := paging.ListIDs(ctx, s.of.db, kind, after, driver.MaxPage)
		if err == nil {
			err = s.addOwn(ctx, kind, states, ids)
		}
		if err != nil || next == "" {
			return err
		}
		after = next
	}
	s.incomplete = true
	return nil
}

// addOwn adds those of some tasks that the entity has started.
func (s *orphanSearch) addOwn(ctx context.Context, kind driver.TypeID, states console.Repairer, ids []string) error {
	for batch := range slices.Chunk(ids, tasksAtOnce) {
		tasks, err := s.load(ctx, kind, batch)
		if err != nil {
			return err
		}
		for i, stored := range tasks {
			state, _ := states.StateOf(stored.Snapshot.Record) // a task that has ended or is unreadable cannot run
			if task, ok := state.(TaskState); ok {
				s.addIfOwn(batch[i], task.StartedBy())
			}
		}
	}
	return nil
}

// load reads the snapshots of some entities, without their events.
func (s *orphanSearch) load(ctx context.Context, ring driver.TypeID, ids []string) ([]driver.History, error) {
	queries := make([]driver.Query, len(ids))
	for i, id := range ids {
		queries[i] = driver.Query{Entity: store.EntityKey(id), Limit: 1, Snapshot: true}
	}
	return s.of.db.Load(ctx, ring, queries)
}
