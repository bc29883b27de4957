// Package deliver stores messages and reminders for durable entities.
//
// Most applications send them through the operations of package entity. They import deliver for
// the schedules [After], [At] and [Every], for errors such as [ErrBacklog], and to manage
// [DeadLetters] and [Reminders].
//
// To store your own message types, declare a [Type] beside the shard.Type, and [Open] it on every
// node. The entity must pass each such message to persist.Entity.Handle or persist.Respond, and
// must not stash it. The commit of its changes also acknowledges the message, so the message takes
// effect once. If one send returned before another began, the entity handles them in that order.
//
// A message whose handler fails is retried with backoff, ahead of the entity's later messages, and
// then becomes a [DeadLetter]. So does a message that keeps crashing its process. A failing reminder
// delays nothing else.
package deliver

import (
	"bytes"
	"context"
	"fmt"
	"reflect"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/schedule"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

// Errors of a send or an ask.
const (
	// ErrNoInbox means that the node has no store.
	ErrNoInbox = inbox.ErrNoInbox
	// ErrBacklog means that the message was not stored because too many are waiting. Retry later.
	ErrBacklog = store.ErrBacklog
	// ErrPending means that an ask stopped waiting. Its message is stored and will be handled.
	ErrPending = inbox.ErrPending
	// ErrDeadLetter means that every attempt to handle an ask has failed.
	ErrDeadLetter = inbox.ErrDeadLetter
)

// A Type declares that the entities of a shard.Type take durable messages.
type Type[M any] struct {
	// Name is that of the shard.Type.
	Name string
	// Protocol names and encodes the stored messages. It is usually that of the shard.Type.
	Protocol *wire.Protocol[M]
	// Codec is that of the persist.Model, which encodes replies.
	Codec wire.Codec
	// Backlog is how many immediate messages may wait for one entity. Default 10,000.
	Backlog int
	// Attempts is how often a message may fail before it becomes a dead letter. The delay between
	// attempts doubles from 100 ms up to 30 s. Default 10, which takes about 50 s. Only with the default, a message
	// that meets an outage, such as persist.ErrTemporary or a timeout, is retried until it has been due for 24 h.
	Attempts int
	// RollOut is how long a message of a type that its entity's node lacks may wait without using
	// attempts, while another member declares that type. Default 15 min.
	RollOut time.Duration
	// RetryFor, in place of Attempts, has a message retried until it has been due for that long, and at least ten
	// times, after any failure but a refusal. Its entity's later messages and reminders wait.
	RetryFor time.Duration
}

// An Option changes how one message is sent.
type Option func(*driver.Message)

// Key sets an idempotency key of up to 2 KiB. The entity handles the first message with a key, and
// gives its stored reply to repeats. See persist.Command.
func Key(key string) Option { return func(m *driver.Message) { m.Key = key } }

// NotBefore delays a message until t. Delayed messages are handled in the order of their times.
func NotBefore(t time.Time) Option { return func(m *driver.Message) { m.Due = schedule.Micros(t) } }

func (t Type[M]) message(id string, m M, options []Option) (stored driver.Message, err error) {
	if t.Protocol == nil {
		return stored, fmt.Errorf("deliver: type %q has no Protocol", t.Name)
	}
	stored = driver.Message{Type: t.Name, Entity: id, Sent: time.Now().UnixMicro()}
	for _, o := range options {
		o(&stored)
	}
	var ask wire.Pending
	if stored.Data, ask, err = t.Protocol.Append(nil, m); ask != nil {
		err = fmt.Errorf("deliver: the Reply in %T cannot be stored; use deliver.Ask", m)
	}
	return stored, err
}

// An Outbox collects the messages of one command. *persist.Tx implements it.
type Outbox interface {
	Post(name string, m driver.Message, err error) error
}

// Post adds a message for an entity of this type to the outbox of any durable entity. It is stored
// if and only if that command is committed. An error also fails the command.
func (t Type[M]) Post(tx Outbox, id string, m M, options ...Option) error {
	stored, err := t.message(id, m, options)
	return tx.Post(observe.NameOf(m), stored, err)
}

// Remind sets a reminder that sends m to the current entity, which must be of this type. It
// replaces any reminder of that name, as part of the command's commit. An error also fails the
// command. See also persist.Tx.CancelReminder.
func (t Type[M]) Remind(tx Outbox, name string, s Schedule, m M) error {
	stored, err := t.reminder(name, s, m)
	return tx.Post(observe.NameOf(m), stored, err)
}

// A ReminderOutbox is an Outbox that knows its entity's reminders. *persist.Tx implements it.
type ReminderOutbox interface {
	Outbox
	Reminder(name string) (driver.Message, error)
}

// EnsureReminder is [Type.Remind] unless the entity has that reminder with the same schedule. Then
// the reminder keeps its due time, and only its message is replaced if that differs. It reads the
// store.
func (t Type[M]) EnsureReminder(tx ReminderOutbox, name string, s Schedule, m M) error {
	var old driver.Message
	stored, err := t.reminder(name, s, m)
	if err == nil {
		old, err = tx.Reminder(name)
	}
	if due := inbox.Scheduled(&old); old.Reminder != "" && schedule.Schedule(s).Same(old.Repeat, old.Sent, due) {
		if bytes.Equal(old.Data, stored.Data) && old.Type == stored.Type {
			return nil
		}
		stored.Sent, stored.Due = old.Sent, due
	}
	return tx.Post(observe.NameOf(m), stored, err)
}

func (t Type[M]) reminder(name string, s Schedule, m M) (driver.Message, error) {
	stored, err := t.message("", m, nil)
	if err == nil {
		err = driver.CheckReminder(name)
	}
	if err == nil {
		stored.Reminder, stored.Repeat = name, schedule.Schedule(s).Rule()
		stored.Due, err = schedule.Schedule(s).First(time.Now())
	}
	return stored, err
}

// An Inbox sends durable messages from one node. It is safe for concurrent use.
type Inbox[M any] struct {
	typ     Type[M]
	queue   *inbox.Queue
	replies syncmap.Map // reflect.Type of R to *wire.Value[R]
}

// Open starts to deliver stored messages to the type's entities on this node.
func Open[M any](n *troupe.Node, t Type[M], entities *shard.Entities[M]) (*Inbox[M], error) {
	if entities == nil || entities.Region().TypeName() != t.Name {
		return nil, fmt.Errorf("deliver: type %q needs the result of shard.Join for that name", t.Name)
	}
	return t.OpenHost(n, shardhook.LocalOf(entities))
}

// A Host runs entities. shardhook.Local implements it.
type Host[M any] interface {
	Locate(id string) (troupe.ID, error)
	Offer(id string, m M, receipt extension.LocalReceipt) bool
}

// OpenHost is Open for entities that are not sharded, as in a test sandbox. It is extension API.
func (t Type[M]) OpenHost(n inbox.Node, h Host[M]) (*Inbox[M], error) {
	service := inbox.Of(n)
	switch {
	case service == nil:
		return nil, fmt.Errorf("open %q: %w", t.Name, ErrNoInbox)
	case t.Protocol == nil || t.Backlog < 0 || t.Attempts < 0:
		return nil, fmt.Errorf("deliver: type %q needs a Protocol, and Backlog and Attempts must not be negative", t.Name)
	case t.RetryFor < 0 || t.RetryFor > 0 && t.Attempts > 0:
		return nil, fmt.Errorf("deliver: RetryFor of type %q must not be negative, or be combined with Attempts", t.Name)
	}
	q, err := service.Open(t.Name, decoder[M]{h, t.Protocol}, inbox.Limits{Backlog: t.Backlog, Attempts: t.Attempts, RollOut: t.RollOut, RetryFor: t.RetryFor})
	if err != nil {
		return nil, err
	}
	return &Inbox[M]{typ: t, queue: q}, nil
}

// Send returns nil once the message is stored. After an error it is not stored, unless the error
// is a store.ErrUnknown; a retry with the same [Key] is always safe. A context without a deadline
// gets 30 s. In a handler, use [Type.Post].
func (in *Inbox[M]) Send(ctx context.Context, id string, m M, options ...Option) error {
	stored, err := in.typ.message(id, m, options)
	if err != nil {
		return err
	}
	return in.queue.Send(ctx, observe.NameOf(m), stored)
}

// AskEncoded is [Ask] for a handler that calls persist.Entity.Handle. It returns that handler's
// result as it is.
func (in *Inbox[M]) AskEncoded(ctx context.Context, id string, m M, options ...Option) ([]byte, error) {
	stored, err := in.typ.message(id, m, options)
	if err != nil {
		return nil, err
	}
	return in.queue.Ask(ctx, observe.NameOf(m), stored)
}

// Ask is [Inbox.Send] that also waits for the result of a handler that calls persist.Respond. After
// [ErrPending], ask again with the same [Key] to get the reply.
func Ask[M, R any, Q actor.Request[M, R]](ctx context.Context, in *Inbox[M], id string, q Q, options ...Option) (r R, err error) {
	cached, _ := in.replies.Load(reflect.TypeFor[R]())
	codec, ok := cached.(*wire.Value[R])
	if !ok {
		if codec, err = wire.NewValue[R]("reply", in.typ.Codec); err != nil {
			return r, err
		}
		in.replies.Store(reflect.TypeFor[R](), codec)
	}
	data, err := in.AskEncoded(ctx, id, q.WithReply(actor.Reply[R]{}), options...)
	if err == nil {
		r, _, err = codec.Decode(data)
	}
	return r, err
}
