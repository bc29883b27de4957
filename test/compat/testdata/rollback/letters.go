package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/workflow"
)

var onlyLetters = flag.Bool("letters", false, "only leave and resolve failing messages; see letters.go")

// A badDay has code that fails in generations 1 and 2, of which the first is release 0.5.0.
type badDay struct {
	ctx   context.Context
	node  *troupe.Node
	notes *entity.Client[string]
	note  entity.Op[string, string, string]
	runs  *workflow.Runs[int, string]
}

func (d *badDay) write(s *string, c entity.Ctx, text string) (string, error) {
	switch {
	case text == "place":
		d.note.Remind(c, "unpaid", deliver.After(time.Millisecond), "lapsed")
	case text == "pay":
		c.CancelReminder("unpaid")
	case text == "" || *generation > 2:
		*s += text
	case c.ID() == "waiting":
		record("waiting", text)
		return "", entity.ErrTemporary
	case c.ID() == "callee":
		panic("bug")
	default:
		return "", errRefused
	}
	return *s, nil
}

func (d *badDay) send(id string, texts ...string) {
	for _, text := range texts {
		check(d.note.SendDurable(d.ctx, d.notes, id, text))
	}
}

func (d *badDay) awaitNote(id, want string) {
	await(d.ctx, "note "+id, want, func() any { return must(d.note(d.ctx, d.notes, id, "")) })
}

func (d *badDay) awaitLetters(n int) (all []deliver.DeadLetter) {
	await(d.ctx, "dead letters", n, func() any {
		all = must(deliver.DeadLetters(d.ctx, d.node, 0, 100))
		return len(all)
	})
	return all
}

func playLetters(ctx context.Context, node *troupe.Node) {
	d, notes, callees := &badDay{ctx: ctx, node: node}, entity.Stored[string]("note"), entity.Stored[string]("callee", entity.Attempts(1))
	d.note = entity.Method(notes, "write", d.write)
	d.notes = must(notes.Join(node, sharding))
	call := entity.Method(callees, "write", d.write)
	must(callees.Join(node, sharding))
	d.runs = must(workflow.New("caller", func(w workflow.Ctx, _ int) (string, error) {
		return workflow.Call(w, "call", call, "callee", "once")
	}).Join(node, sharding))
	switch *generation {
	case 1:
		d.send("old", "place")
		d.awaitLetters(1)
	case 2:
		d.send("paid", "place")
		d.send("unpaid", "place")
		d.send("dead", "1", "2", "3")
		check(d.runs.Start(ctx, "a", 0))
		run{d.runs, ctx, "a", 0}.awaitStatus(workflow.Stalled)
		d.send("waiting", "1", "2", "3")
		awaitAttempts(ctx, "waiting", 2)
		d.awaitLetters(6)
	case 3:
		must(d.note(ctx, d.notes, "paid", "pay"))
		d.awaitNote("waiting", "123")
		check(d.runs.Retry(ctx, "a"))
		equal("the retried call", must(d.runs.Result(ctx, "a")), "once")
	default:
		d.retryAll()
	}
	check(node.Leave(ctx))
}

func (d *badDay) put(path, form, want string) {
	const token = "0123456789abcdef"
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, path, strings.NewReader(form))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Authorization", "Bearer "+token)
	must(manage.Handler(d.node, manage.Options{Token: token, RequireToken: true})).ServeHTTP(w, r)
	equal(fmt.Sprint(want, " in ", w.Body), strings.Contains(w.Body.String(), want), true)
}

func (d *badDay) retryAll() {
	d.put("/dead-letters?type=note", "operation=Retry", `"done":4,"cancelled":1,"kept":1`)
	old := d.awaitLetters(1)[0].ID
	check(deliver.Retry(d.ctx, d.node, old))
	equal("a second retry is refused", errors.Is(deliver.Retry(d.ctx, d.node, old), deliver.ErrNoDeadLetter), true)
	d.awaitNote("old", "lapsed")
	d.awaitNote("unpaid", "lapsed")
	d.awaitNote("dead", "123")
	d.awaitNote("paid", "")
}
