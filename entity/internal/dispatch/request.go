package dispatch

import (
	"errors"
	"fmt"
	"strings"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/txn"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/storage/markertime"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

// answerRequest runs the method of a request, and posts its result in the same commit. The engine
// also posts the answer to a rejection, which commits nothing else.
func (c *command) answerRequest() error {
	e, m := c.of, &c.call.Message
	r, _, err := message.Requests.Decode(m.Arg)
	if err != nil {
		return c.handle(func(any, *running.Call) ([]byte, error) { return nil, err })
	}
	m.Arg, m.Caller = r.Arg, r.Caller
	cmd := c.identify(inbox.Current(c.call.Actor))
	cmd.Answer = func(data []byte, err error) driver.Message {
		c.answered = err
		return e.host.answerTo(r, data, err, e.host.fitnessOf(c.call, txn.Key{Type: r.Type, ID: string(r.Entity)}, data, err))
	}
	c.isRunRequest = strings.HasPrefix(r.Type, admission.RunPrefix)
	return c.handleAs(cmd, func(s any, call *running.Call) ([]byte, error) {
		call.Direct.ForRun = c.isRunRequest
		return invokeAnswering(e.invoke, s, call)
	})
}

// answerTo returns the message that gives a method's outcome to the sender of its request.
func (h *DurableHost) answerTo(r message.Request, data []byte, err error, fitness work.Fitness) driver.Message {
	answer := r.Answer(spec.CodecName(h.Type.Settings.Codec), work.RawResult{Data: data, Fitness: fitness}, err)
	answer.Receipt = &driver.Receipt{Order: true}
	return answer
}

// takeResult is the invoker of a task's result. It runs the method only if the task is still open,
// so the result of a cancelled task is dropped.
func (e *incarnation) takeResult(s any, c *running.Call) ([]byte, error) {
	open, err := closeTask(c)
	if err == nil && c.Message.Method == message.UnawaitedMethod {
		return nil, takeUnawaited(c, open)
	}
	if open {
		return e.invoke(s, c)
	} else if err == nil {
		e.host.Meter.DroppedResults.Add(1)
	}
	return nil, err
}

// closeTask reports whether the current message is the result of an open task, and closes that. An
// operator can cancel the task at any time, so the commit also requires that its reminder is still
// there.
func closeTask(c *running.Call) (open bool, err error) {
	r, _, err := message.Results.Decode(c.Message.Arg)
	if err != nil {
		return false, err
	}
	var stored driver.Message
	delivery := inbox.Current(c.Actor)
	opened, known := (*c.Open)[r.ID]
	switch id, _ := opened.Reminder.Stored(); {
	case id != 0 && opened.Cancellations == c.Site.Cancellations():
		stored = driver.Message{Position: driver.Position{Due: markertime.First, ID: id}, Reminder: r.ID.Reminder()}
	case known:
		stored, err = delivery.StoredReminder(c.Actor, r.ID.Reminder())
	default:
		stored, err = c.Tx.Reminder(r.ID.Reminder())
	}
	if stored.Reminder == "" {
		delete(*c.Open, r.ID)
		return false, engine.Portable(err, true)
	}
	delivery.Require(stored.Position)
	c.Ctx().ForgetTask(r.ID)
	c.ResultOf = r.ID
	return true, nil
}

// takeUnawaited takes the result of a task that has no method for it. It drops a success, and
// rejects a failure, which makes that a dead letter.
//
// A rejection commits nothing, and would leave an open task open for ever. The first delivery of a
// failure therefore only closes the task, and posts the same message again in that commit.
func takeUnawaited(c *running.Call, wasOpen bool) error {
	r, _, err := message.Results.Decode(c.Message.Arg)
	if err != nil || r.Error == nil {
		return err
	}
	failure := wire.DecodeError(r.Error)
	if errors.Is(failure, callerr.ErrTaskAborted) {
		return nil
	}
	if !wasOpen {
		return actor.Error(fmt.Sprintf("task %s has failed: %v", r.ID, failure))
	}
	return message.DeliveryTo(c.Site.Name).Post(c.Tx, c.Actor.Name(), message.Message{Method: message.ResultPrefix + message.UnawaitedMethod, Arg: c.Message.Arg})
}
