package dad

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/examples/dadbot/audit"
)

// A chat surrounds an in-memory Dad of either style with what is the same in all his states: reads,
// deduplication, the audit and the handover.
//
// It stashes each message until its joke is told. A stashed message is not acknowledged, so his
// successor gets it after a move or a crash.
type chat struct {
	*thinker
	log       chatLog
	stashed   int
	unstashed int // how many of the next messages come from the stash
}

func openChat(c *actor.Ctx[Msg], d Config) (*chat, error) {
	t, err := newThinker(c, d)
	if err != nil {
		return nil, err
	}
	ch := &chat{thinker: t, log: newChatLog()}
	c.Cleanup(ch.handOver)
	return ch, nil
}

// around returns a behavior that gives a state only the messages that the chat does not handle.
func (ch *chat) around(state actor.Behavior[Msg]) actor.Behavior[Msg] {
	return func(c *actor.Ctx[Msg], m Msg) error {
		handled, err := ch.intercept(m)
		if handled {
			return err
		}
		return state(c, m)
	}
}

// intercept handles everything but new messages, the quiet timer and the generator's results.
func (ch *chat) intercept(m Msg) (handled bool, err error) {
	switch m := m.(type) {
	case Said:
		isNew := ch.hear(m)
		return !isNew, nil
	case Recall:
		return true, m.Reply.Send(ch.c, ch.log.memory(ch.Node))
	case Told:
		ch.puns.skipTo(m.Puns)
	case transcript:
		ch.log.resume(m)
	case interrupted: // He stops next, and the batch is in the stash.
	default:
		return false, nil
	}
	return true, nil
}

func (ch *chat) hear(m Said) (isNew bool) {
	if ch.unstashed > 0 {
		ch.unstashed--
	} else {
		ch.record(audit.Event{Event: audit.Heard, ID: m.ID})
		isNew = ch.log.hear(m)
	}
	if ch.log.open[m.ID] {
		if err := ch.c.Stash(); err == nil { // If the stash is full, only this Dad has the message.
			ch.stashed++
		}
	}
	return isNew
}

// jokeAbout returns the call of the generator, for Ctx.Go.
func (ch *chat) jokeAbout(b batch) func(context.Context) Msg { return ch.job(b, ch.log.lines) }

// reply tells a joke. Unstashing acknowledges its messages, and hear stashes the others again.
func (ch *chat) reply(m jokeReady) {
	joke := m.line(time.Now(), ch.Node)
	ch.log.addJoke(joke)
	ch.record(audit.Event{Event: audit.Joke, IDs: joke.Batch, Text: joke.Text})
	ch.unstashed, ch.stashed = ch.stashed, 0
	ch.c.Unstash()
}

// handOver sends his state to his own ref, which leads to his successor. It does so only in a move:
// that state may have caused a failure, and a message would undo a passivation.
func (ch *chat) handOver() {
	if ch.c.Stopping() != actor.Requested {
		return
	}
	send := func(m Msg) {
		if err := ch.c.Self().Tell(context.WithoutCancel(ch.c), m); err != nil {
			ch.c.Log().Warn("Dad's successor may lack the transcript or repeat a pun", "chat", ch.c.Name(), "error", err)
		}
	}
	if ch.puns.end() > 0 && ch.notebook == nil {
		send(Told{ch.puns.end()})
	}
	if ch.HandOver && len(ch.log.lines) > 0 {
		send(ch.log.transcript())
	}
}
