package entity

import (
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/wire"
)

// unawaitedMethod takes the place of the result's method for [Task.Start]. The name is stored.
const unawaitedMethod = "troupe.unawaited"

const errTaskAborted = Error("the task was cancelled by an operator")

// Start is the function [Start] for a task whose result no method needs, such as sending mail.
//
// If the task fails for good, its error becomes a dead letter of the current entity, even if that
// was deleted meanwhile. The dead letter is only a record: retrying it does not run the task again.
func (t *Task[A, R]) Start(c Ctx, arg A) TaskID {
	return t.kind.request(c.call, &arg, unawaited)
}

// unawaited stands for the missing method. Only its address is used.
var unawaited = new(boundCall)

// takeUnawaited drops a success, and rejects a failure, which makes it a dead letter.
//
// A rejection commits nothing, and would leave an open task open for ever. The first delivery of a
// failure therefore only closes the task, and posts the same message again in that commit.
func (c *call) takeUnawaited(wasOpen bool) error {
	r, _, err := encodedResults.Decode(c.message.Arg)
	if err != nil || r.Error == nil {
		return err
	}
	failure := wire.DecodeError(r.Error)
	if errors.Is(failure, errTaskAborted) {
		return nil
	}
	if !wasOpen {
		return Error(fmt.Sprintf("task %s has failed: %v", r.ID, failure))
	}
	return messagesOf(c.site.name).Post(c.tx, c.actor.Name(), Message{Method: resultPrefix + unawaitedMethod, Arg: c.message.Arg})
}
