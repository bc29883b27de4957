package main

import (
	"context"
	"flag"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
)

var onlyUnawaited = flag.Bool("unawaited", false, "only leave and resolve tasks of Task.Start; see unawaited.go")

// A starter is a task from release 0.10.0 on.
type starter interface {
	Start(entity.Ctx, string) entity.TaskID
}

type mailReceipt struct{ To string }

// playUnawaited leaves open tasks in generation 1. Generation 2 finishes them, and their results block no inbox.
func playUnawaited(ctx context.Context, node *troupe.Node) {
	mail := entity.NewTask[string, mailReceipt]("mail")
	d, notes := &badDay{ctx: ctx, node: node}, entity.Stored[string]("note")
	d.note = entity.Method(notes, "write", func(s *string, c entity.Ctx, text string) (string, error) {
		if text == "mail" {
			any(mail).(starter).Start(c, c.ID())
		} else {
			*s += text
		}
		return *s, nil
	})
	d.notes = must(notes.Join(node, sharding))
	check(mail.Join(node, func(ctx context.Context, to string) (mailReceipt, error) {
		if err := hangIn(ctx, 1); err != nil {
			return mailReceipt{}, err
		}
		record("mail "+to, "attempted")
		if to == "refused" {
			return mailReceipt{}, errRefused
		}
		return mailReceipt{to}, nil
	}, sharding))
	ids := []string{"sent", "refused"}
	if *generation == 1 {
		for _, id := range ids {
			must(d.note(ctx, d.notes, id, "mail"))
		}
		return // a crash leaves the tasks open
	}
	for _, id := range ids {
		await(ctx, "attempts of "+id, 1, func() any { return len(recorded("mail " + id)) })
		await(ctx, "open tasks of "+id, 0, func() any { return len(must(deliver.Reminders(ctx, node, "note", id, "", 10))) })
		d.send(id, "later")
		d.awaitNote(id, "later")
	}
	check(node.Leave(ctx))
}
