package dad

import (
	"context"
	"errors"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/examples/dadbot/audit"
	"github.com/troupe-go/troupe/persist"
)

// Durable returns a Dad whose messages, transcript and timers are in the node's store. Every
// message sent through dads is in exactly one joke, whatever crashes.
func (d Config) Durable(n persist.Node, dads deliver.Type[Msg], s Style) (actor.Start[Msg], error) {
	journal, err := persist.Open(n, historyModel(dads.Name))
	if err != nil {
		return nil, err
	}
	recoverDad := func(c *actor.Ctx[Msg]) (*durable, error) {
		entity, err := persist.Recover(c, journal)
		if err != nil {
			return nil, err
		}
		l, err := begin(c, d)
		return &durable{l, dads, entity}, err
	}
	if s == PlainLoop {
		return actor.Loop(func(in *actor.Inbox[Msg]) error {
			dad, err := recoverDad(in.Ctx)
			if err != nil {
				return err
			}
			return dad.loop(in)
		}), nil
	}
	return func(c *actor.Ctx[Msg]) (actor.Behavior[Msg], error) {
		dad, err := recoverDad(c)
		if err != nil {
			return nil, err
		}
		return dad.state(), nil
	}, nil
}

// wakeUp names his one reminder. Setting it again restarts the wait.
const wakeUp = "wake up"

type (
	change = persist.Tx[history]

	// A durable is one incarnation of a durable Dad.
	durable struct {
		life   *life // for its settings, notebook and audit trail
		dads   deliver.Type[Msg]
		entity *persist.Entity[Msg, history]
	}
)

func (d *durable) isThinking() bool { return d.entity.State().Subject > 0 }

// state is the state-machine style: it returns the behavior for the stored state.
func (d *durable) state() actor.Behavior[Msg] {
	step := d.collecting
	if d.isThinking() {
		step = d.thinking
	}
	return func(c *actor.Ctx[Msg], m Msg) error {
		err := d.handle(m, step)
		c.Become(d.state())
		return err
	}
}

// loop is the loop style. After a recovery it skips ahead to the stored state.
func (d *durable) loop(in *actor.Inbox[Msg]) (err error) {
	next := func(step func(*change, Msg) error) error {
		m, err := in.Next(in)
		if err != nil {
			return err
		}
		return d.handle(m, step)
	}
	for err == nil {
		for err == nil && !d.isThinking() {
			err = next(d.collecting)
		}
		for err == nil && d.isThinking() {
			err = next(d.thinking)
		}
	}
	if errors.Is(err, actor.ErrStopped) {
		return nil
	}
	return err
}

// handle commits one step. A message's ID is its idempotency key, whatever a repeat's text is.
func (d *durable) handle(m Msg, step func(*change, Msg) error) error {
	if r, ok := m.(Recall); ok {
		return persist.Respond(d.entity, persist.Command{}, r.Reply, func(tx *change) (Memory, error) {
			return Memory{Node: d.life.Node, Lines: tx.State.Lines}, nil
		})
	}
	s, said := m.(Said)
	return d.entity.Handle(persist.Command{Name: "said", Key: s.ID}, func(tx *change) ([]byte, error) {
		if said {
			tx.Emit(heard{Line{At: s.At, ID: s.ID, From: s.From, Text: s.Text, Via: s.Via}})
			d.record(tx, audit.Event{Event: audit.Heard, ID: s.ID})
		}
		return nil, step(tx, m)
	}, nil)
}

func (d *durable) record(tx *change, e audit.Event) {
	tx.AfterCommit(func(context.Context) { d.life.record(e) })
}

// collecting waits until the chat is quiet or the batch is full.
func (d *durable) collecting(tx *change, m Msg) error {
	_, isQuiet := m.(quiet)
	switch pending := len(tx.State.Pending); {
	case pending == 0:
		return nil
	case !isQuiet && pending < MaxBatch:
		return d.dads.Remind(tx, wakeUp, deliver.After(d.life.Quiet), quiet{})
	default:
		tx.Emit(pondered{min(pending, MaxBatch)})
		return d.dads.Remind(tx, wakeUp, deliver.After(d.life.Think), thought{})
	}
}

// thinking leaves new messages to the next batch, and ends with a joke.
func (d *durable) thinking(tx *change, m Msg) error {
	if _, done := m.(thought); !done {
		return nil
	}
	n, pun, err := d.pun(tx.State.Puns)
	if err != nil {
		d.life.c.Log().Warn("cannot choose a pun; retrying", "chat", d.life.c.Name(), "error", err)
		return d.dads.Remind(tx, wakeUp, deliver.After(d.life.Think), thought{})
	}
	batch := tx.State.Pending[:tx.State.Subject]
	tx.Emit(joked{Line{At: time.Now(), ID: JokeID + batch[0], From: Bot, Text: pun, Via: d.life.Node, Batch: batch}, n})
	d.record(tx, audit.Event{Event: audit.Joke, IDs: batch, Text: pun})
	return d.collecting(tx, m)
}

// pun returns the next pun. The first follows those that the chat heard before it was durable.
func (d *durable) pun(told int) (n int, pun string, err error) {
	if l := d.life; told == 0 {
		if err := l.notes.open(l.c, &l.mind); err != nil {
			return 0, "", err
		}
		told = l.told
	}
	pun, err = d.life.Pun(told)
	return told, pun, err
}
