package dad

import "github.com/troupe-go/troupe/actor"

// States returns Dad as a state machine, in which each state is a method.
func (d Config) States() actor.Start[Msg] {
	return func(c *actor.Ctx[Msg]) (actor.Behavior[Msg], error) {
		chat, err := openChat(c, d)
		if err != nil {
			return nil, err
		}
		dad := &states{chat: chat}
		return chat.around(dad.idle), nil
	}
}

type states struct {
	chat    *chat // answers reads and drops duplicates, so the states see neither
	pending batch // what the next joke will be about
}

func (d *states) idle(c *actor.Ctx[Msg], m Msg) error {
	if m, ok := m.(Said); ok {
		d.pending.add(m)
	}
	return d.collect(c)
}

func (d *states) collecting(c *actor.Ctx[Msg], m Msg) error {
	switch m := m.(type) {
	case Said:
		d.pending.add(m)
		return d.collect(c) // restarts the quiet timer
	case quiet:
		return d.think(c)
	default:
		return actor.ErrUnhandled
	}
}

func (d *states) think(c *actor.Ctx[Msg]) error {
	c.Cancel("quiet")
	c.Go(d.chat.jokeAbout(d.pending.take())) // runs beside the actor, and returns a message
	c.Become(d.chat.around(d.thinking))
	return nil
}

func (d *states) thinking(c *actor.Ctx[Msg], m Msg) error {
	switch m := m.(type) {
	case Said:
		d.pending.add(m) // for the next joke
		return nil
	case jokeReady:
		d.chat.reply(m)
	case jokeFailed:
		d.pending.putBack(m.batch)
	default:
		return actor.ErrUnhandled
	}
	return d.collect(c)
}

// collect waits for the chat to be quiet, unless the batch is empty or full.
func (d *states) collect(c *actor.Ctx[Msg]) error {
	switch {
	case len(d.pending) == 0:
		c.Become(d.chat.around(d.idle))
		return nil
	case len(d.pending) >= MaxBatch:
		return d.think(c)
	default:
		c.Become(d.chat.around(d.collecting))
		return c.Schedule("quiet", d.chat.Quiet, quiet{})
	}
}
