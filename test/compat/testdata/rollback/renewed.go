package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

// This file has the runs that follow another with their ID, and the children that are repeated.

// orders continues once. It then waits for a word. It hangs in its compensation, and at the end of its repeat.
var (
	orders = newWorkflow("orders", func(w workflow.Ctx, price int) (string, error) {
		if price > 0 {
			_, err := step(w, "order", nil)
			return "", errors.Join(err, workflow.Continue(w, -price))
		}
		w.OnFailure("undo", func(w workflow.Ctx) error {
			_, err := step(w, "free", func(ctx context.Context) error { return hangIn(ctx, -price%100) })
			return err
		})
		text, err := word.Wait(w, "word", decades)
		if err == nil && -price > 200 { // it is repeated
			_, err = step(w, "confirm", func(ctx context.Context) error { return hangIn(ctx, -price%100) })
		} else if err == nil {
			_, err = step(w, "confirm", nil)
		}
		return fmt.Sprint(text, " ", -price/100), err
	})
	orderRuns *workflow.Runs[int, string]
)

var renewedCases = []runCase{
	{
		name: "next-run", since: 5, options: []workflow.Option{workflow.StartOnSignal()}, body: collectTwo,
		leave: func(r run) {
			r.send("1")
			r.send("2")
			r.send("3")
			r.awaitAttempts("open", 2)
			r.awaitPending("second")
		},
		finish: func(r run) {
			r.send("3") // a repeat
			r.send("4")
		},
		want: "3 4", attempts: map[string]int{"open": 2},
	},
	{
		name: "repeated-child", since: 5, refusable: true, body: quoteAndOrder,
		leave: func(r run) {
			r.order().awaitStep("word")
			r.order().send("first")
			r.awaitStatus(workflow.Succeeded)
			must(r.Restart(r.ctx, r.id, workflow.From("quote")))
			r.awaitAttempts("confirm", 2)
		},
		want: "first 2", attempts: map[string]int{"quote": 2, "order": 2, "free": 0},
	},
	{
		name: "queued-parent", since: 5, until: 12, refusable: true, body: quoteAndOrder,
		leave: func(r run) {
			r.order().awaitStep("word")
			check(r.Cancel(r.ctx, r.id))
			r.awaitAttempts("free", 1)
			must(r.Restart(r.ctx, r.id))
			await(r.ctx, "requests for the child of "+r.id, 2, func() any {
				return bytes.Count(must(r.order().Export(r.ctx, r.id)), []byte(`"attached"`))
			})
		},
		finish: func(r run) {
			await(r.ctx, "the child of "+r.id+" goes on", false, func() any {
				child := must(r.order().Status(r.ctx, r.id))
				return child.Cancelling || child.Status.Finished()
			})
			r.order().send("later")
		},
		want: "later 1", attempts: map[string]int{"quote": 1, "order": 1}, repeated: []string{"free"},
	},
	{
		name: "deterministic", options: []workflow.Option{workflow.Codec(maskCodec{})}, body: twoWords,
		leave: func(r run) {
			r.sendOrStart("first")
			r.awaitStep("second")
		},
		finish: func(r run) {
			if minorOf(*generation) > 4 { // it recognizes the repeat, also if 0.4.0 has stored the signal in the clear
				r.sendOrStart("first")
			}
			r.send("second")
		},
		want: "greet first second", attempts: map[string]int{"greet": 1},
	},
}

func collectTwo(w workflow.Ctx, from int) (string, error) {
	if from > 0 {
		_, err := step(w, "open", nil)
		return "", errors.Join(err, workflow.Continue(w, -from))
	}
	first, firstErr := word.Wait(w, "first", decades)
	second, secondErr := word.Wait(w, "second", decades)
	return first + " " + second, errors.Join(firstErr, secondErr)
}

// quoteAndOrder gives its child the number of quotes so far in hundreds, and the generation.
func quoteAndOrder(w workflow.Ctx, from int) (string, error) {
	price, err := workflow.Step(w, "quote", func(ctx context.Context) (int, error) {
		attempt(ctx, w.ID()+" quote")
		return 100*len(recorded(w.ID()+" quote")) + from, nil
	})
	if err != nil {
		return "", err
	}
	return workflow.Child(w, "child", orders, w.ID(), price)
}

func (r run) sendOrStart(value string) {
	check(word.SendOrStart(entity.WithKey(r.ctx, value), r.Runs, r.id, r.from, value))
}

func (r run) order() run { return run{orderRuns, r.ctx, r.id, r.from} }

// A maskCodec stands for a deterministic cipher.
type maskCodec struct{}

func (maskCodec) Name() string { return "mask" }

func masked(data []byte) []byte {
	data = bytes.Clone(data)
	for i := range data {
		data[i] ^= 0x5a
	}
	return data
}

func (maskCodec) Append(dst []byte, v any) ([]byte, error) {
	plain, err := wire.CBOR.Append(nil, v)
	return append(dst, masked(plain)...), err
}

func (maskCodec) Decode(data []byte, into any) error { return wire.CBOR.Decode(masked(data), into) }
