package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/operations/console"
)

// A deadLetter is an element of the response to GET /dead-letters.
type deadLetter struct {
	deliver.DeadLetter
	Method   string             `json:"method,omitempty"`
	Argument *adminjson.Excerpt `json:"argument,omitempty"`
	Failed   time.Time          `json:"failed,omitzero"`
}

// An entityInventory is the response to GET /entity.
type entityInventory struct {
	adminjson.StoredEntity
	Tasks           []console.Task `json:"tasks"`
	MoreTasks       bool           `json:"moreTasks,omitempty"`
	DeadLetters     []deadLetter   `json:"deadLetters"`
	MoreDeadLetters bool           `json:"moreDeadLetters,omitempty"`
}

func readInventory(ctx context.Context, a *app, typ, id string) (v entityInventory, err error) {
	err = a.authorized(ctx, http.MethodGet, "/entity?"+url.Values{"type": {typ}, "id": {id}}.Encode(), nil, &v)
	return v, err
}

// lines describes all but the state. The output of an erasure may be kept as its record, so the
// arguments and errors are optional.
func (v entityInventory) lines(withData bool) (all []string) {
	add := func(what, argument, failure string) {
		if withData && argument != "" {
			what += ": " + argument
		}
		if withData && failure != "" {
			what += "; error: " + oneLine(failure)
		}
		all = append(all, strings.TrimSpace(what))
	}
	for _, r := range v.Reminders {
		add(fmt.Sprintf("reminder %q calls %s, due %s %s", r.Name, r.Method, localTime(r.Due), r.Repeat), "", r.Error)
	}
	for _, m := range v.Messages {
		add(fmt.Sprintf("message %s, due %s", m.Method, cmp.Or(localTime(m.Due), "now")), excerptText(m.Argument), m.Error)
	}
	for _, t := range v.Tasks {
		add(fmt.Sprintf("task %s (%s)", t.ID, t.Status), argumentOf(t), t.Error)
	}
	for _, l := range v.DeadLetters {
		add(fmt.Sprintf("dead letter %d of %s", l.ID, l.Method), excerptText(l.Argument), l.Error)
	}
	if cmp.Or(v.MoreReminders, v.MoreMessages, v.MoreTasks, v.MoreDeadLetters) {
		add("there may be more: only the first of each kind are listed", "", "")
	}
	return all
}

func showStateCommand(a *app) *cobra.Command {
	return command("show TYPE ID", "Print an entity's state, reminders, messages, tasks and dead letters", cobra.ExactArgs(2), func(ctx context.Context, args []string) error {
		v, err := readInventory(ctx, a, args[0], args[1])
		if err != nil {
			return err
		} else if a.json {
			return a.printJSON(v)
		}
		a.line("at sequence number %d: %s", v.Seq, cmp.Or(v.StateError, excerptText(v.State), noState))
		for _, line := range v.lines(true) {
			a.line("%s", line)
		}
		return nil
	}, a.typeNames)
}
