package main

import (
	"fmt"
	"strings"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

// This file leaves a child's result and an untaken signal that have a kept field, so that the run
// stores their writer's keys beside them.

type keptQuote struct {
	wire.Unknown
	Cents int
	Tax   int `cbor:",omitempty"`
}

var (
	keptQuoted = workflow.NewSignal[keptQuote]("kept-quote")
	keptChild  = newWorkflow("kept-child", func(workflow.Ctx, int) (keptQuote, error) { return newKeptQuote(), nil })
)

func newKeptQuote() (q keptQuote) {
	check(wire.CBOR.Decode(must(wire.CBOR.Append(nil, map[string]int{"Cents": 250, "Tip": 10})), &q))
	return q
}

func addKeptQuotes(w workflow.Ctx, from int) (string, error) {
	first, err := workflow.Child(w, "child", keptChild, w.ID(), from)
	if err != nil {
		return "", err
	}
	if _, err := word.Wait(w, "go", decades); err != nil {
		return "", err
	}
	second, err := keptQuoted.Wait(w, "quote", decades)
	return fmt.Sprint(first.Cents + second.Cents), err
}

func sendKeptQuote(r run) {
	check(keptQuoted.Send(entity.WithKey(r.ctx, "quote"), r.Runs, r.id, newKeptQuote()))
	r.awaitStep("go")
}

// repeatKeptQuote sends the signal again, which must be recognized.
func repeatKeptQuote(r run) {
	sendKeptQuote(r)
	equal("untaken signals of "+r.id, must(r.Status(r.ctx, r.id)).Untaken, 1)
	r.send("go")
	// Release 0.13.0 needs the keys of a child's result, which later ones do not store. It takes the kept field
	// for a renamed one and stalls, and a skip loses nothing.
	if minorOf(*generation) == 13 && minorOf(r.from) > 13 {
		r.awaitStatus(workflow.Stalled)
		equal("the stall of "+r.id+" names the kept field", strings.Contains(must(r.Status(r.ctx, r.id)).Error, "keptQuote.Tip"), true)
		must(r.Skip(r.ctx, r.id))
	}
}
