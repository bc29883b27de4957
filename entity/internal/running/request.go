package running

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/storage/markertime"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

// Unawaited takes the place of the result's method for a task whose result no method needs. Only
// its address is used.
var Unawaited = new(spec.Bound)

// ResultMethod returns the name of done, which must be a method of the current type that can decode
// a result in the sender's codec. Otherwise it fails the call.
func (c Ctx) ResultMethod(done *spec.Bound, sender wire.Codec) string {
	switch {
	case done == Unawaited:
		return message.UnawaitedMethod
	case done == nil:
		c.Fail(fmt.Errorf("%w: the method for the result is nil", callerr.ErrUnknownMethod))
		return ""
	case done.Err != nil:
		c.Fail(done.Err)
	case done.Method.Type.Name != c.Site.Name:
		c.Fail(fmt.Errorf("%w: a result for %s cannot go to a method of %s", callerr.ErrUnknownMethod, c.Site.Name, done.Method.Type.Name))
	default:
		c.Fail(spec.CheckCodecs(sender, done.Method.Type.Settings.Codec))
	}
	return done.Message.Method
}

// Request adds two things to the commit: m as a request to an entity, and the reminder that keeps
// the request open. That reminder is never due. r has its ID, and the fields that only a task has.
// done names the method for the result.
func (c Ctx) Request(r message.Request, typ, id string, m message.Message, done string) message.TaskID {
	if !c.Running() {
		c.warnOfLateUse("a task or a request")
		return ""
	}
	c.Fail(message.CheckTaskData("argument", m.Arg))
	if c.misuse != nil {
		return ""
	}
	task := r.ID
	r.Type, r.Entity, r.Method, r.Arg, r.Caller = c.Site.Name, []byte(c.Actor.Name()), done, m.Arg, c.Message.Caller
	marker := message.Message{Method: message.ResultPrefix + done} // it is never delivered
	if strings.HasPrefix(typ, admission.RunPrefix) && !strings.HasPrefix(c.Site.Name, admission.RunPrefix) {
		marker.Arg = []byte(typ + "/" + id) // see console.AwaitedRun
	}
	posted, _ := c.Post(func(tx *engine.Tx) error { // an error has failed the transaction
		open := OpenTask{new(driver.Receipt), c.Site.Cancellations()}
		c.OnSuccess(func() { c.Open.add(task, open) })
		err := message.DeliveryTo(typ).Post(tx, id, message.Message{Method: message.RequestPrefix + m.Method, Arg: message.Encode(message.Requests, r), Nonce: m.Nonce})
		tx.AskReceipt(&driver.Receipt{Order: r.Claim == nil})
		err = cmp.Or(err, message.DeliveryTo(c.Site.Name).Remind(tx, task.Reminder(), deliver.At(markertime.Never()), marker))
		tx.AskReceipt(open.Reminder)
		return err
	})
	if !posted {
		c.Fail(fmt.Errorf("%w: %s cannot start tasks or make requests", callerr.ErrNotDurable, c.Site.Name))
	}
	return task
}

// CancelTask closes a request in the commit, so that its result is dropped. A task is also told to
// stop.
func (c Ctx) CancelTask(task message.TaskID) {
	if task == "" {
		return
	}
	c.CancelReminder(task.Reminder())
	c.ForgetTask(task)
	if kind := task.Kind(); message.IsValidName(kind) {
		r := message.Request{ID: task, Type: c.Site.Name, Entity: []byte(c.ID())}
		c.AddToCommit(func(tx *engine.Tx) error {
			return message.DeliveryTo(message.TaskPrefix+kind).Post(tx, string(task), message.Message{Method: message.CancelMethod, Arg: message.Encode(message.Requests, r)})
		})
	}
}

// ForgetTask removes a request from the entity's [OpenTasks] if the method succeeds.
func (c Ctx) ForgetTask(task message.TaskID) {
	c.OnSuccess(func() { delete(*c.Open, task) })
}

// OpenTasks has the requests that an entity has opened since its start, and not closed. No commit
// that is under way changes their reminders, so a result need not wait for those commits before it
// reads the store. It is only a cache: any other request is looked up in the store.
type OpenTasks map[message.TaskID]OpenTask

// An OpenTask's reminder need not be read at all if its ID is known, and no operator has cancelled
// a reminder since.
type OpenTask struct {
	Reminder      *driver.Receipt // gets the reminder's ID with the commit
	Cancellations uint64          // Site.Cancellations when the request was made
}

// maxKnownOpen bounds the memory of one entity's OpenTasks.
const maxKnownOpen = 1 << 14

func (o *OpenTasks) add(task message.TaskID, open OpenTask) {
	if *o == nil {
		*o = OpenTasks{}
	}
	if len(*o) < maxKnownOpen {
		(*o)[task] = open
	}
}
