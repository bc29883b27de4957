package erasure

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/deliver"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/inventory"
	"github.com/troupe-go/troupe/store/driver"
)

// maxErasedTasks is the most tasks that one erasure cancels.
const maxErasedTasks = 100_000

// taskCancellations returns the messages that cancel the tasks of an inventory. The newest come
// first, so that a queued task does not get the slot of a cancelled one.
func taskCancellations(open []driver.Message, except string) (all []driver.Message) {
	for _, reminder := range slices.Backward(open) {
		id, kind := inventory.TaskOf(reminder)
		if message.IsValidName(kind) && id != except {
			from := message.Request{ID: message.TaskID(id), Type: reminder.Type, Entity: []byte(reminder.Entity)}
			to := message.Request{Type: message.TaskPrefix + kind, Entity: []byte(id)}
			all = append(all, to.Stored(message.Message{Method: message.CancelMethod, Arg: message.Encode(message.Requests, from)}))
		}
	}
	return all
}

// An erasure removes one entity's inventory, which is all that is stored for it besides its state.
// It records what it has removed. Its times are Unix microseconds.
type erasure struct {
	console.Erased
	inbox  *inbox.Service
	entity inventory.Entity
	task   string // the TaskKey of the caller, if it has one

	sentBy      int64 // a message or dead letter that was sent later stays
	pendingUpTo int64 // a message that is due by then is pending, not delayed, and stays
}

// withdrawDelayed makes dead letters of the entity's delayed messages. They are deleted with the
// other dead letters, so an erasure that fails before the deletion of the state has lost none.
func (e *erasure) withdrawDelayed(ctx context.Context) error {
	for {
		found, err := e.entity.Messages(ctx, driver.MaxPage)
		delayed := slices.DeleteFunc(found.Items, func(m driver.Message) bool { return m.Due <= e.pendingUpTo || m.Sent > e.sentBy })
		if err != nil || len(delayed) == 0 {
			return err
		}
		for _, m := range delayed {
			if err := e.inbox.WithdrawForErasure(ctx, m); err != nil {
				return err
			}
			e.Messages++
		}
	}
}

// stopTasks returns once the tasks have handled their cancellations. It sends those again, because
// the owner does not know the tasks from before an earlier deletion.
func (e *erasure) stopTasks(ctx context.Context, open inventory.List) error {
	sent := taskCancellations(open.Items, e.task)
	e.Tasks, e.Requests = len(sent), len(open.Items)-len(sent)
	if err := e.inbox.Post(ctx, e.withoutPeers(sent, open)); err != nil {
		return fmt.Errorf("the entity is erased, but its tasks may still run: %w", err)
	}
	for _, m := range sent {
		handled := e.inbox.AwaitEmpty(ctx, m.Type, m.Entity)
		if !handled {
			return fmt.Errorf("the entity is erased, but task %s has not yet handled its cancellation%.0w", m.Entity, deliver.ErrPending)
		}
	}
	if open.More && len(open.Items) < maxErasedTasks {
		return fmt.Errorf("the entity is erased, but the search for tasks from before an earlier deletion has timed out; call Client.Erase with a longer deadline%.0w", deliver.ErrPending)
	} else if open.More {
		return fmt.Errorf("the entity is erased, but only its first %d tasks are cancelled", maxErasedTasks)
	}
	return nil
}

// withoutPeers leaves out the tasks of the caller's kind, if the caller is a task of the entity.
// Two such tasks could otherwise cancel each other. The owner cancels all but the one whose erasure
// comes first.
func (e *erasure) withoutPeers(cancellations []driver.Message, open inventory.List) []driver.Message {
	i := slices.IndexFunc(open.Items, func(m driver.Message) bool { return m.Reminder == inventory.OpenPrefix+e.task })
	if i < 0 {
		return cancellations
	}
	_, kind := inventory.TaskOf(open.Items[i])
	return slices.DeleteFunc(slices.Clone(cancellations), func(m driver.Message) bool { return m.Type == message.TaskPrefix+kind })
}

// deleteLetters deletes the dead letters, including the delayed messages that have arrived during
// the erasure.
func (e *erasure) deleteLetters(ctx context.Context) error {
	unread := e.withdrawDelayed(ctx)
	letters, err := e.inbox.EraseLogged(ctx, e.entity.Ring.Type, e.entity.ID, e.sentBy)
	e.Letters = max(letters-e.Messages, 0)
	if err := cmp.Or(unread, err); err != nil {
		return fmt.Errorf("the entity is erased, but not all of its delayed messages and dead letters: %w", err)
	}
	return nil
}

// pendingError names the messages that the entity has not handled in time.
func (e *erasure) pendingError(ctx context.Context) error {
	const named = 5
	found, _ := e.entity.Messages(ctx, named) // the names only add to the error
	var methods []string
	for _, m := range found.Items {
		methods = append(methods, e.inbox.Name(&m))
	}
	return fmt.Errorf("the entity is erased, but it had pending messages %q; erase it again once they are handled or set aside%.0w", methods, deliver.ErrPending)
}
