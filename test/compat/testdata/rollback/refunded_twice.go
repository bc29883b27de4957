package main

import (
	"context"
	"errors"
	"flag"
	"slices"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func init() {
	flag.BoolFunc("refunded-twice", "only restart runs that owe a second refund; see refunded_twice.go", func(string) error {
		only = playRefundedTwice
		return nil
	})
}

// playRefundedTwice has release 0.10.0 as its generation 1. That restarts two runs while the child of their
// OnFailure retries a refund. Each charges again, asks for the same child, and is terminated. The first
// refund of "ended" then succeeds. Generation 2 restarts both runs, which must refund both charges.
func playRefundedTwice(ctx context.Context, node *troupe.Node) {
	refund := newWorkflow("refund", func(w workflow.Ctx, _ int) (string, error) {
		id := w.ID()
		return step(w, "repay", func(context.Context) error {
			if recorded(id+" bank is open") == nil {
				return errors.New("the bank is closed")
			}
			return nil
		}, entity.Backoff(200*time.Millisecond, 200*time.Millisecond))
	})
	refunds := must(refund.Join(node, sharding))
	orders := must(newWorkflow("order", func(w workflow.Ctx, _ int) (string, error) {
		if _, err := step(w, "charge", nil); err != nil {
			return "", err
		}
		w.OnFailure("undo", func(w workflow.Ctx) error {
			_, err := workflow.Child(w, "refund", refund, w.ID(), 0)
			return err
		})
		return "", errRefused
	}).Join(node, sharding))
	for _, id := range []string{"ended", "retrying"} {
		order, child := run{orders, ctx, id, 1}, run{refunds, ctx, id, 1}
		if *generation == 1 {
			oweSecondRefund(order, child)
			continue
		}
		must(order.Restart(ctx, id))
		record(id+" bank is open", "")
		order.awaitStatus(workflow.Failed)
		equal("keys of the refunds of "+id, len(slices.Compact(recorded(id+" repay"))), 2)
	}
	check(node.Leave(ctx))
}

func oweSecondRefund(order, child run) {
	const delivery = 2 * time.Second // for a message to the child, which shows no sign of it
	check(order.Start(order.ctx, order.id, 1))
	child.awaitAttempts("repay", 1)
	must(order.Restart(order.ctx, order.id, workflow.From("charge")))
	order.awaitAttempts("charge", 2)
	order.awaitPending("refund")
	time.Sleep(delivery)
	check(order.Terminate(order.ctx, order.id, "a test"))
	time.Sleep(delivery)
	if order.id == "ended" {
		record(order.id+" bank is open", "")
		child.awaitStatus(workflow.Succeeded)
	}
}
