package dad

import (
	"context"
	"errors"

	"github.com/troupe-go/troupe/actor"
)

// Loop returns Dad as one goroutine, whose position in the code is his state.
func (d Config) Loop() actor.Start[Msg] {
	return actor.Loop(func(in *actor.Inbox[Msg]) error {
		chat, err := openChat(in.Ctx, d)
		dad := &loop{in: in, chat: chat}
		for err == nil {
			err = dad.tellOneJoke()
		}
		return err // actor.ErrStopped is not a failure
	})
}

type loop struct {
	in      *actor.Inbox[Msg]
	chat    *chat // answers reads and drops duplicates
	pending batch // what the next joke will be about
}

func (d *loop) tellOneJoke() error {
	for len(d.pending) == 0 { // Take a message.
		if _, err := d.next(d.in); err != nil {
			return err
		}
	}
	for len(d.pending) < MaxBatch { // Take more until the chat is quiet.
		ctx, cancel := context.WithTimeout(d.in, d.chat.Quiet)
		_, err := d.next(ctx)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			break
		}
		if err != nil {
			return err
		}
	}
	return d.thinkAndReply()
}

// thinkAndReply calls the generator. It reads the inbox meanwhile, so that Dad still answers.
func (d *loop) thinkAndReply() error {
	d.in.Go(d.chat.jokeAbout(d.pending.take()))
	for {
		m, err := d.next(d.in)
		if err != nil {
			return err
		}
		switch m := m.(type) {
		case jokeReady:
			d.chat.reply(m)
			return nil
		case jokeFailed:
			d.pending.putBack(m.batch)
			return nil
		default: // What is said now goes into the next joke.
		}
	}
}

// next waits for a message that the chat does not handle itself, and adds what is said to the batch.
func (d *loop) next(ctx context.Context) (Msg, error) {
	for !errors.Is(ctx.Err(), context.DeadlineExceeded) { // Constant reads must not postpone the joke.
		m, err := d.in.Next(ctx)
		if err != nil {
			return nil, err
		}
		handled, err := d.chat.intercept(m)
		if err != nil {
			return nil, err
		}
		if handled {
			continue
		}
		if m, ok := m.(Said); ok {
			d.pending.add(m)
		}
		return m, nil
	}
	return nil, ctx.Err()
}
