package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

var (
	Added      = workflow.NewSignal[string]("added")
	CheckedOut = workflow.NewSignal[entity.None]("checked-out")
	Cart       = workflow.New("cart", cart)
)

func cart(w workflow.Ctx, items []string) ([]string, error) {
	added := workflow.Go(w, func(w workflow.Ctx) (string, error) { return Added.Wait(w, "added", entity.Forever) })
	done := workflow.Go(w, func(w workflow.Ctx) (entity.None, error) { return CheckedOut.Wait(w, "done", entity.Forever) })
	if workflow.Race(w, "next", added, done) == 1 {
		_, err := done.Get(w)
		return items, err
	}
	item, err := added.Get(w)
	if err != nil {
		return nil, err
	}
	return nil, workflow.Continue(w, append(items, item))
}

func ExampleContinue() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	carts, err := Cart.In(sandbox)
	check(err)
	ctx := context.Background()
	for _, item := range []string{"lamp", "chair"} {
		check(Added.SendOrStart(ctx, carts, "ann", []string{}, item))
	}
	check(CheckedOut.Send(ctx, carts, "ann", entity.None{}))
	fmt.Println(carts.Result(ctx, "ann"))
	// Output: [lamp chair] <nil>
}

func ExampleSelect() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	reviews, err := workflow.New("review", func(w workflow.Ctx, _ entity.None) (string, error) {
		approval := workflow.Go(w, func(w workflow.Ctx) (string, error) { return Approved.Wait(w, "approval", entity.Forever) })
		nudge := workflow.Go(w, func(w workflow.Ctx) (entity.None, error) {
			return entity.None{}, workflow.Sleep(w, "nudge", time.Millisecond)
		})
		if workflow.Select(w, "first", approval, nudge) == 1 {
			w.SetProgress("overdue") // the approval is still awaited
		}
		return approval.Get(w)
	}).In(sandbox)
	check(err)
	ctx := context.Background()
	check(reviews.Start(ctx, "budget", entity.None{}))
	for u, err := range reviews.Watch(ctx, "budget", 0) {
		check(err)
		if u.Value.Progress != nil {
			fmt.Println(string(u.Value.Progress))
			break
		}
	}
	check(Approved.Send(ctx, reviews, "budget", "ann"))
	fmt.Println(reviews.Result(ctx, "budget"))
	// Output:
	// "overdue"
	// ann <nil>
}

func ExampleEach() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	audit := workflow.New("audit", func(_ workflow.Ctx, pages int) (int, error) { return pages, nil })
	audits, err := audit.In(sandbox)
	check(err)
	crawls, err := workflow.New("crawl", func(w workflow.Ctx, urls []string) ([]string, error) {
		w.Finally("log", func(w workflow.Ctx) error { return workflow.Detach(w, "audit", audit, w.ID(), len(urls)) })
		return workflow.Each(w, "pages", urls, 10, func(w workflow.Ctx, url string) (string, error) {
			return workflow.Step(w, "fetch", func(context.Context) (string, error) { return strings.ToUpper(url), nil })
		})
	}).In(sandbox)
	check(err)
	ctx := context.Background()
	check(crawls.Start(ctx, "docs", []string{"a", "b"}))
	fmt.Println(crawls.Result(ctx, "docs"))
	fmt.Println(audits.Result(ctx, "docs"))
	// Output:
	// [A B] <nil>
	// 2 <nil>
}

func collect(w workflow.Ctx, invoice string) (string, error) {
	w.Undo("charge", func(w workflow.Ctx) error { // the step may have its effect and still fail
		_, err := workflow.Step(w, "void charge", func(context.Context) (entity.None, error) {
			return entity.None{}, void(invoice, w.UndoKey())
		})
		return err
	})
	return workflow.Step(w, "charge", func(ctx context.Context) (string, error) {
		return debit(invoice, entity.TaskKey(ctx))
	}, entity.Interruptible())
}

// debit stands for a call that charges an invoice under an idempotency key.
func debit(_, _ string) (string, error) {
	return "", entity.RetryAfter(time.Hour, errors.New("the bank is closed"))
}

// void stands for a call that reverses the charge with an idempotency key, if any, and refuses later charges with that key.
func void(invoice, _ string) error {
	fmt.Println("voided", invoice)
	return nil
}

func ExampleDeadline() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	collections := workflow.New("collect", collect, workflow.Deadline(50*time.Millisecond))
	ctx, err := entity.Join(context.Background(), sandbox, entity.Sharding{}, collections)
	check(err)
	check(collections.Start(ctx, "1", "invoice-1"))
	_, err = collections.Result(ctx, "1")
	fmt.Println(errors.Is(err, workflow.ErrDeadline))
	// Output:
	// voided invoice-1
	// true
}

func ExampleManager_Restart() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	reviews, err := Review.In(sandbox)
	check(err)
	ctx := context.Background()
	check(reviews.Start(ctx, "acme/budget", entity.None{}))
	check(reviews.Terminate(ctx, "acme/budget", "sent by mistake"))
	_, err = reviews.Result(ctx, "acme/budget")
	fmt.Println(err)

	for run, err := range reviews.Find(ctx, workflow.Filter{Prefix: "acme/", Status: workflow.Terminated}) {
		check(err)
		_, err = reviews.Restart(ctx, run.ID)
		check(err)
	}
	check(Approved.Send(ctx, reviews, "acme/budget", "ann"))
	fmt.Println(reviews.Result(ctx, "acme/budget"))

	check(reviews.Delete(ctx, "acme/budget"))
	_, err = reviews.Result(ctx, "acme/budget")
	fmt.Println(err)
	// Output:
	// workflow: terminated: sent by mistake
	// approved by ann <nil>
	// workflow: no such run
}

var Logged = workflow.NewSignal[string]("logged")

func upload(w workflow.Ctx, bucket string) ([]string, error) {
	var lines []string
	for len(lines) < 2 {
		line, err := Logged.Wait(w, fmt.Sprint("line ", len(lines)), 10*time.Second)
		if errors.Is(err, workflow.ErrTimeout) {
			break
		} else if err != nil {
			return nil, err
		}
		lines = append(lines, line)
	}
	return workflow.Step(w, "upload", func(context.Context) ([]string, error) {
		fmt.Println(bucket, lines)
		return lines, nil
	})
}

func ExampleStartOnSignal() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	uploads := workflow.New("upload", upload, workflow.StartOnSignal())
	ctx, err := entity.Join(context.Background(), sandbox, entity.Sharding{}, uploads)
	check(err)
	for _, line := range []string{"a", "b", "c", "d"} {
		check(Logged.SendOrStart(ctx, uploads, "device-1", "logs", line))
	}
	_, err = uploads.Result(ctx, "device-1")
	check(err)
	// Output:
	// logs [a b]
	// logs [c d]
}

func ExampleCtx_ChildID() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	label := workflow.New("label", func(_ workflow.Ctx, address string) (string, error) { return "to " + address, nil })
	parcels := workflow.New("parcel", func(w workflow.Ctx, address string) (string, error) {
		return workflow.Child(w, "label", label, w.ChildID("label"), address)
	})
	ctx, err := entity.Join(context.Background(), sandbox, entity.Sharding{}, label, parcels)
	check(err)
	for _, address := range []string{"Oslo", "Lima"} {
		check(parcels.Start(ctx, "parcel-1", address))
		fmt.Println(parcels.Result(ctx, "parcel-1"))
		check(parcels.From(ctx).Delete(ctx, "parcel-1"))
	}
	// Output:
	// to Oslo <nil>
	// to Lima <nil>
}
