package main

import (
	"context"
	"flag"
	"fmt"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
)

var onlyUnawaited = flag.Bool("unawaited", false, "only leave and resolve tasks of Task.Start; see unawaited.go")

// A starter is a task from release 0.10.0 on.
type starter interface {
	Start(entity.Ctx, string) entity.TaskID
}

type mailReceipt struct{ To string }

// playUnawaited leaves open tasks in generation 1. Generation 2, of release 0.9.0, finds that their results
// block the inboxes, and sets one aside. Generation 3 declares the missing method, which takes the others.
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
	if *generation == 3 {
		entity.Method(notes, "troupe.unawaited", func(s *string, _ entity.Ctx, r entity.Result[mailReceipt]) (entity.None, error) {
			*s += fmt.Sprint(r.Err == nil, " ")
			return entity.None{}, nil
		})
	}
	d.notes = must(notes.Join(node, sharding))
	check(mail.Join(node, func(ctx context.Context, to string) (mailReceipt, error) {
		if err := hangIn(ctx, 1); err != nil {
			return mailReceipt{}, err
		}
		if to == "refused" {
			return mailReceipt{}, errRefused
		}
		return mailReceipt{to}, nil
	}, sharding))
	ids := []string{"aside", "sent", "refused"}
	switch *generation {
	case 1:
		for _, id := range ids {
			must(d.note(ctx, d.notes, id, "mail"))
		}
		return // a crash leaves the tasks open
	case 2:
		for _, id := range ids {
			await(ctx, "a result blocks "+id, true, func() any { return strings.Contains(d.firstError(id), "troupe.unawaited") })
			d.send(id, "later")
		}
		d.put("/inbox?type=note&id=aside", "operation=SetAside", "is set aside")
		d.awaitNote("aside", "later")
		d.awaitNote("sent", "")
	default:
		d.awaitNote("sent", "true later")
		d.awaitNote("refused", "false later")
		equal("open tasks", len(must(deliver.Reminders(ctx, node, "note", "sent", "", 10))), 0)
	}
	check(node.Leave(ctx))
}

// firstError returns the stored error of the first message in a note's inbox.
func (d *badDay) firstError(id string) string {
	ring := store.Ring{Cluster: d.node.Name(), Type: "note"}
	page := must(d.node.Store().(store.Inbox).Receive(d.ctx, ring, []string{id}, 1))[0]
	if len(page.Messages) == 0 {
		return ""
	}
	return page.Messages[0].Error
}
