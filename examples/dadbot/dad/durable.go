package dad

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/examples/dadbot/audit"
	"github.com/troupe-go/troupe/persist"
)

// Durable returns a Dad whose messages, transcript and timers are in the node's store. Every message
// sent through dads is in exactly one joke, whatever crashes. His stored state says whether he is
// thinking, so he is the same in both styles.
func (d Config) Durable(n persist.Node, dads deliver.Type[Msg], _ Style) (actor.Start[Msg], error) {
	journal, err := persist.Open(n, historyModel(dads.Name))
	if err != nil {
		return nil, err
	}
	return func(c *actor.Ctx[Msg]) (actor.Behavior[Msg], error) {
		entity, err := persist.Recover(c, journal)
		if err != nil {
			return nil, err
		}
		t, err := newThinker(c, d)
		if err != nil {
			return nil, err
		}
		t.puns.skipTo(entity.State().Puns)
		t.notesRead, t.readOnly = entity.State().Puns > 0, true // The notes are from before he was durable.
		return (&durable{thinker: t, dads: dads, entity: entity}).receive, nil
	}, nil
}

// wakeUp names his one reminder. Setting it again restarts the wait.
const wakeUp = "wake up"

type durable struct {
	*thinker
	dads    deliver.Type[Msg]
	entity  *persist.Entity[Msg, history]
	running bool // this incarnation is waiting for the generator
}

// receive commits one step. A message's ID is its idempotency key.
func (d *durable) receive(_ *actor.Ctx[Msg], m Msg) error {
	command := persist.Command{Name: "said"}
	switch m := m.(type) {
	case Recall:
		return persist.Respond(d.entity, persist.Command{}, m.Reply, func(tx *persist.Tx[history]) (Memory, error) {
			return Memory{Node: d.Node, Lines: tx.State.Lines}, nil
		})
	case Said:
		command.Key = m.ID
	case jokeReady, jokeFailed, interrupted:
		d.running = false
		command.Transient = true // After a restart, the batch may be another one.
	default:
	}
	return d.entity.Handle(command, func(tx *persist.Tx[history]) ([]byte, error) { return nil, d.step(tx, m) }, nil)
}

func (d *durable) step(tx *persist.Tx[history], m Msg) error {
	switch m := m.(type) {
	case Said:
		tx.Emit(heard{m.line()})
		tx.AfterCommit(func(context.Context) { d.record(audit.Event{Event: audit.Heard, ID: m.ID}) })
	case jokeReady:
		joke := m.line(time.Now(), d.Node)
		tx.Emit(joked{joke, d.puns.end() - 1})
		tx.AfterCommit(func(context.Context) { d.record(audit.Event{Event: audit.Joke, IDs: joke.Batch, Text: joke.Text}) })
	default:
	}
	_, isQuiet := m.(quiet)
	_, isRetry := m.(thought)
	switch pending, thinking := len(tx.State.Pending), tx.State.Subject > 0; {
	case thinking && isRetry:
		return d.runTask(tx)
	case thinking:
		return nil
	case pending == 0:
		tx.CancelReminder(wakeUp)
		return nil
	case isQuiet || pending >= MaxBatch:
		tx.Emit(pondered{min(pending, MaxBatch)})
		return d.runTask(tx)
	default:
		return d.dads.Remind(tx, wakeUp, deliver.After(d.Quiet), quiet{})
	}
}

// runTask calls the generator as a durable task: a reminder starts it again after a failure, a move or
// a crash, until a joke is committed. With package entity, entity.NewTask does this for you.
func (d *durable) runTask(tx *persist.Tx[history]) error {
	err := d.dads.Remind(tx, wakeUp, deliver.After(d.Think+d.Quiet), thought{})
	if err == nil && !d.running {
		d.running = true
		d.c.Go(d.job(tx.State.batch(), tx.State.Lines))
	}
	return err
}
