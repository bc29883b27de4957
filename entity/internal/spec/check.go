package spec

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/internal/entities/seal"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/wire"
)

// Check returns the first error in the methods and the options of the type.
func (t *Type) Check() error {
	if err := cmp.Or(t.Err, t.Settings.checkDelivery(t.Durable), t.Settings.checkRetention(t.Durable)); err != nil {
		return err
	}
	switch {
	case t.Durable && t.Settings.KeepOnMove:
		return errors.New("the option KeepOnMove is for InMemory types")
	case t.HasTransactions && !t.Durable:
		return fmt.Errorf("it has a transaction: %w", callerr.ErrNotDurable)
	}
	return nil
}

// checkDelivery validates the options for stored messages, and refuses those of tasks and steps.
func (s *Settings) checkDelivery(durable bool) error {
	switch {
	case s.Retry.Interruptible:
		return errors.New("the option Interruptible is for the steps of workflows")
	case s.Retry.Isolation != 0:
		return errors.New("the option Isolation is for the SQL steps of workflows")
	case s.Retry.Need != work.Need{}:
		return errors.New("a limit and Priority are for tasks and the steps of workflows")
	case s.Retry != work.Policy{RetryFor: s.Retry.RetryFor} || s.Parallel != 0:
		return errors.New("the options Backoff, Timeout and Parallel are for tasks")
	case s.Backlog < 0 || s.Attempts < 0:
		return errors.New("the options Backlog and Attempts must not be negative")
	case s.Retry.RetryFor < 0 || s.Retry.RetryFor > 0 && s.Attempts > 0:
		return errors.New("the option RetryFor of a type must not be negative, or be combined with Attempts")
	case s.Backlog == 0 && s.Attempts == 0 && s.Retry.RetryFor == 0:
	case !durable:
		return fmt.Errorf("options RetryFor, Backlog and Attempts: %w", callerr.ErrNotDurable)
	}
	return nil
}

// checkRetention validates the options Changes, Expire, KeepDeadLetters and Purge. The engine
// checks that the store supports them.
func (s *Settings) checkRetention(durable bool) error {
	switch {
	case s.KeepDead != nil && (!durable || *s.KeepDead <= 0):
		return errors.New("the option KeepDeadLetters needs a positive time and a durable type")
	case !s.Changes && !s.Purge:
	case !durable:
		return fmt.Errorf("options Changes, Expire and Purge: %w", callerr.ErrNotDurable)
	case s.Expire == nil:
	case *s.Expire <= 0:
		return errors.New("the option Expire must be positive")
	}
	return nil
}

// CheckFields refuses an invalid declaration, and one that would silently lose data. The tag
// json:"-" also leaves a field out of CBOR, which its author may not expect. For a stored value,
// the check includes the structs of other modules, unless the option Removed names the field.
func (t *Type) CheckFields() error {
	declared, err := t.Declaration()
	if err != nil {
		return err
	}
	if err := declared.CheckHidden(); err != nil || !t.Durable || t.BuiltIn {
		return err
	}
	return declared.CheckStored(t.Settings.RemovedFields())
}

// CheckEncryption refuses a codec with which a durable type could not recognize a retry.
func (t *Type) CheckEncryption() error {
	if !t.Durable || t.Settings.Codec == nil {
		return nil
	}
	states, err := t.State.NewCodec("state", t.Settings.Codec)
	if err != nil {
		return nil //nolint:nilerr // the type's model reports that
	}
	return seal.CheckCodec(t.Settings.Codec, func() ([]byte, error) { return states.Append(nil, t.State.New()) })
}

// CheckArgument returns why the method of a stored message would refuse its argument, or ignore
// data in it. The check before a deployment calls it for the messages that wait in the inbox.
func (t *Type) CheckArgument(all work.Components, stored message.Message) error {
	prefix, name := message.SplitMethod(stored.Method)
	m := t.Method(name)
	// The marker of an open task or request names the method for its result, but is never
	// delivered.
	isMarker := prefix == message.ResultPrefix && (len(stored.Arg) == 0 || bytes.HasPrefix(stored.Arg, []byte(admission.RunPrefix)))
	if m == nil || isMarker {
		return nil
	}
	if prefix == message.RequestPrefix {
		r, _, err := message.Requests.Decode(stored.Arg)
		if err != nil {
			return err
		}
		stored.Arg = r.Arg
	}
	data := message.Argument(&stored)
	hasUnknown, err := m.Args.Decode(data, m.Argument.New())
	var ignored []string
	if err == nil && hasUnknown {
		ignored, err = m.CheckUnknown(context.Background(), all, "", data, time.Time{})
	}
	if len(ignored) > 0 {
		err = fmt.Errorf("%w: %.200q", wire.ErrUnknownFields, ignored)
	}
	if err != nil {
		return fmt.Errorf("the stored argument of %q: %w", name, err)
	}
	return nil
}
