package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

const (
	errRefused = entity.Error("refused")
	decades    = 50 * 365 * 24 * time.Hour // so that nothing in a recording expires

	token = "0123456789abcdef"

	manyAttempts = 160 // have a log compacted
)

var (
	word  = workflow.NewSignal[string]("word")
	slots = entity.NewLimit("slots", entity.PerKey(1))
	diary = entity.NewStream[string]("diary", entity.Expire(decades))

	child    = newWorkflow("child", func(w workflow.Ctx, _ int) (string, error) { return word.Wait(w, "word", decades) })
	children *workflow.Runs[int, string]

	management http.Handler

	encrypted = []workflow.Option{workflow.Codec(cipherCodec{})}
)

var runCases = []runCase{
	{
		name: "signals", body: twoWords, leave: sendFirstWord, finish: sendBothWords,
		want: "greet first second", attempts: map[string]int{"greet": 1},
	},
	{
		name: "diverged", since: 7, until: 12, body: diverge, leave: awaitDivergence, finish: sendBothWords,
		want: "greet first second", attempts: map[string]int{"skipped": 1, "greet": 1},
	},
	{
		name: "skipped", since: 13, body: diverge, leave: skipDivergence, finish: sendBothWords,
		want: "greet first second", attempts: map[string]int{"skipped": 1, "greet": 1},
	},
	{
		name: "stalled", since: 13, body: diverge, leave: awaitStall, finish: skipAndSendBothWords,
		want: "greet first second", attempts: map[string]int{"skipped": 1, "greet": 1},
	},
	{
		name: "shielded", since: 13, body: billWithoutCancel, leave: cancelAtFirstWord, finish: func(r run) { r.send("first") },
		wantErr: workflow.ErrCancelled, attempts: map[string]int{"bill": 1},
	},
	{
		name: "unsettled", since: 14, body: payWithoutAnswer, leave: restartUnknownPayment,
		want: "pay", attempts: map[string]int{"reserve": 2, "release": 1}, repeated: []string{"pay"},
	},
	{name: "kept-fields", since: 13, body: addKeptQuotes, leave: sendKeptQuote, finish: repeatKeptQuote, want: "500"},
	{
		name: "retried-now", since: 7, body: backOffForDecades, leave: retryNow,
		want: "pay", attempts: map[string]int{"pay": 3}, repeated: []string{"pay"},
	},
	{
		name: "audited", since: 8, body: failTwice, leave: restartAsOperator, finish: findAndRestart, verify: verifyAudit,
		want: "label", attempts: map[string]int{"label": 3},
	},
	{
		name: "rewound", since: 8, until: 12, body: chargeAndShip, leave: restartDuringAStep,
		want: "ship", attempts: map[string]int{"charge": 2}, repeated: []string{"ship"},
	},
	{
		name: "swept", body: sweepAndTwoWords, leave: sendFirstWord, finish: sendBothWords,
		want: "greet first second", attempts: map[string]int{"greet": 1},
	},
	{
		name: "encrypted", options: encrypted, body: twoWords, leave: sendFirstWord, finish: sendBothWords,
		want: "greet first second", attempts: map[string]int{"greet": 1},
	},
	{
		name: "compacted", body: retryOften, leave: awaitCompaction, finish: sendBothWords,
		want: "greet first second", attempts: map[string]int{"reserve": 1}, repeated: []string{"pay"},
	},
	{
		name: "compacted-encrypted", options: encrypted, body: retryOften, leave: awaitCompaction, finish: sendBothWords,
		want: "greet first second", attempts: map[string]int{"reserve": 1}, repeated: []string{"pay"},
	},
	{
		name: "limited", body: shareOneSlot,
		leave: func(r run) {
			r.awaitAttempts("holder", 1)
			r.send("go")
			r.awaitPending("waiter")
		},
		want: "holder waiter", attempts: map[string]int{"waiter": 1}, repeated: []string{"holder"},
	},
	{
		name: "stream", body: writeDiary, leave: awaitChunks, verify: verifyDiary,
		want: "evening", attempts: map[string]int{"morning": 1}, repeated: []string{"evening"},
	},
	{
		name: "stream-encrypted", options: encrypted, body: writeDiary, leave: awaitChunks, verify: verifyDiary,
		want: "evening", attempts: map[string]int{"morning": 1}, repeated: []string{"evening"},
	},
	{
		name: "continued", options: []workflow.Option{workflow.Deadline(decades)}, body: continueOnce,
		leave: func(r run) {
			r.send("first")
			r.awaitAttempts("turn 2", 1)
			r.awaitStep("last")
		},
		finish: sendBothWords, want: "second", attempts: map[string]int{"turn 1": 1, "turn 2": 1, "unlock": 1},
	},
	{
		name: "parent", body: awaitChild, leave: awaitWaitingChild,
		finish: func(r run) { r.child().send("done") },
		want:   "done", attempts: map[string]int{"release": 0},
	},
	{
		name: "cancelled", body: awaitChild, leave: awaitWaitingChild,
		finish:  func(r run) { check(r.Cancel(r.ctx, r.id)) },
		verify:  func(r run) { r.child().awaitStatus(workflow.Cancelled) },
		wantErr: workflow.ErrCancelled, attempts: map[string]int{"release": 1},
	},
	{
		name: "terminated", body: awaitChild, leave: awaitWaitingChild,
		finish:  func(r run) { check(r.Terminate(r.ctx, r.id, "a test")) },
		verify:  func(r run) { r.child().awaitStatus(workflow.Terminated) },
		wantErr: workflow.ErrTerminated, attempts: map[string]int{"release": 0},
	},
	{
		name: "failed", body: failToShip,
		leave:  func(r run) { r.awaitStatus(workflow.Failed) },
		finish: func(r run) { must(r.Restart(r.ctx, r.id)) },
		want:   "ship", attempts: map[string]int{"charge": 1, "ship": 2},
	},
	{
		name: "restarted", body: failToShip,
		leave: func(r run) {
			r.awaitStatus(workflow.Failed)
			must(r.Restart(r.ctx, r.id))
			r.awaitAttempts("ship", 2)
		},
		want: "ship", attempts: map[string]int{"charge": 1, "ship": 3},
	},
}

func twoWords(w workflow.Ctx, _ int) (string, error) {
	greeting, greetErr := step(w, "greet", nil)
	first, firstErr := word.Wait(w, "first", decades)
	second, secondErr := word.Wait(w, "second", decades)
	return greeting + " " + first + " " + second, errors.Join(greetErr, firstErr, secondErr)
}

// diverge has a step that no replay reaches.
func diverge(w workflow.Ctx, input int) (string, error) {
	if recorded(w.ID()+" skipped") == nil {
		must(step(w, "skipped", nil))
	}
	return twoWords(w, input)
}

func awaitDivergence(r run) {
	r.awaitStatus(workflow.Waiting)
	sendFirstWord(r)
	equal("the divergence of "+r.id+" is stored", bytes.Contains(must(r.Export(r.ctx, r.id)), []byte(`"kind": "diverged"`)), true)
}

func awaitStall(r run) {
	r.awaitStatus(workflow.Waiting)
	r.send("first")
	r.awaitStatus(workflow.Stalled)
}

func skip(r run) {
	await(r.ctx, "the error of Skip", nil, func() any {
		_, err := r.Skip(r.ctx, r.id)
		return err
	})
	r.awaitStep("second")
}

func skipDivergence(r run) {
	awaitStall(r)
	skip(r)
}

func skipAndSendBothWords(r run) {
	skip(r)
	sendBothWords(r)
}

// billWithoutCancel is cancelled while it waits past its point of no return.
func billWithoutCancel(w workflow.Ctx, _ int) (string, error) {
	_, err := workflow.WithoutCancel(w, func(w workflow.Ctx) (string, error) {
		if _, err := word.Wait(w, "first", decades); err != nil {
			return "", err
		}
		return step(w, "bill", nil)
	})
	if err != nil {
		return "", err
	}
	return word.Wait(w, "second", decades)
}

func cancelAtFirstWord(r run) {
	r.awaitStep("first")
	check(r.Cancel(r.ctx, r.id))
}

// payWithoutAnswer fails with an unknown outcome. Once restarted it hangs before the payment until the next
// generation, which so finds the marker of that step.
func payWithoutAnswer(w workflow.Ctx, from int) (string, error) {
	id := w.ID()
	w.Undo("reserve", func(w workflow.Ctx) error {
		_, err := step(w, "release", nil)
		return err
	})
	if _, err := step(w, "reserve", nil); err != nil {
		return "", err
	}
	if _, err := step(w, "pack", func(ctx context.Context) error {
		if recorded(id+" pay") == nil {
			return nil
		}
		return hangIn(ctx, from)
	}); err != nil {
		return "", err
	}
	return step(w, "pay", func(context.Context) error {
		if len(recorded(id+" pay")) == 1 {
			return errors.New("no answer")
		}
		return nil
	}, entity.Attempts(1))
}

func restartUnknownPayment(r run) {
	r.awaitStatus(workflow.Failed)
	must(r.Restart(r.ctx, r.id, workflow.From("reserve")))
	r.awaitAttempts("pack", 2)
	equal("the marker of "+r.id+" is stored", bytes.Contains(must(r.Export(r.ctx, r.id)), []byte("troupe.former pay")), true)
}

// backOffForDecades fails once. Its second attempt lasts until the crash, so the next generation
// finishes the run only if it reads the earlier due time.
func backOffForDecades(w workflow.Ctx, from int) (string, error) {
	return step(w, "pay", func(ctx context.Context) error {
		if entity.TaskAttempt(ctx) == 1 {
			return entity.ErrTemporary
		} else if *generation == from {
			<-ctx.Done()
		}
		return ctx.Err()
	}, entity.Backoff(decades, decades))
}

func retryNow(r run) {
	await(r.ctx, "status of RetryNow", http.StatusOK, func() any {
		return request(http.MethodPut, "/workflows/retried-now/run?id="+r.id, "operation=RetryNow").Code
	})
	r.awaitAttempts("pay", 2)
}

func sweepAndTwoWords(w workflow.Ctx, input int) (string, error) {
	if err := sweepOnce(w); err != nil {
		return "", err
	}
	return twoWords(w, input)
}

func sendFirstWord(r run) {
	r.send("first")
	r.awaitStep("second")
}

// sendBothWords repeats the first, which must be recognized.
func sendBothWords(r run) {
	r.send("first")
	r.send("second")
}

// retryOften has a step that fails often and then hangs, in the generation that starts it.
func retryOften(w workflow.Ctx, from int) (string, error) {
	_, reserveErr := step(w, "reserve", nil)
	_, payErr := step(w, "pay", func(ctx context.Context) error {
		if *generation == from && entity.TaskAttempt(ctx) <= manyAttempts {
			return errors.New(strings.Repeat("not yet ", 40))
		}
		return hangIn(ctx, from)
	}, entity.Backoff(time.Millisecond, time.Millisecond))
	if err := errors.Join(reserveErr, payErr); err != nil {
		return "", err
	}
	return twoWords(w, from)
}

// awaitCompaction also leaves a signal that the run has not taken.
func awaitCompaction(r run) {
	r.send("first")
	r.awaitAttempts("pay", manyAttempts+1)
	stored := bytes.Count(must(r.Export(r.ctx, r.id)), []byte(`"retrying"`))
	equal(fmt.Sprint("the log of ", r.id, " is compacted to ", stored, " attempts"), stored > 0 && stored < manyAttempts/2, true)
}

// shareOneSlot is left with one step that has the permit, and one that waits for it.
func shareOneSlot(w workflow.Ctx, from int) (string, error) {
	var busy atomic.Int32
	alone := func(ctx context.Context) error {
		equal("steps with the permit", busy.Add(1), 1)
		defer busy.Add(-1)
		time.Sleep(50 * time.Millisecond)
		return hangIn(ctx, from)
	}
	permit := slots.For(w.ID())
	holder := workflow.Go(w, func(w workflow.Ctx) (string, error) { return step(w, "holder", alone, permit) })
	if _, err := word.Wait(w, "go", decades); err != nil {
		return "", err
	}
	second, secondErr := step(w, "waiter", alone, permit, entity.Priority(1))
	first, firstErr := holder.Get(w)
	return first + " " + second, errors.Join(firstErr, secondErr)
}

// writeDiary is left in its second step, which has written a chunk.
func writeDiary(w workflow.Ctx, from int) (string, error) {
	if _, err := step(w, "morning", func(ctx context.Context) error { return diary.Write(ctx, "morning") }); err != nil {
		return "", err
	}
	return step(w, "evening", func(ctx context.Context) error { return writeDraft(ctx, from) })
}

// writeDraft writes "draft" and hangs in the generation from, and later writes "final".
func writeDraft(ctx context.Context, from int) error {
	if *generation != from {
		return diary.Write(ctx, "final")
	}
	check(diary.Write(ctx, "draft"))
	return hangIn(ctx, from)
}

// awaitChunks records the cursor of the first chunk, from which later generations resume.
func awaitChunks(r run) {
	for chunk, err := range diary.Read(r.ctx, r.Runs, r.id, 0) {
		if must(chunk, err).Value == "draft" {
			return
		}
		record(r.id+" cursor", fmt.Sprint(chunk.Cursor))
	}
	panic("the stream of " + r.id + " has ended")
}

func verifyDiary(r run) {
	var cursor int64
	must(fmt.Sscan(recorded(r.id + " cursor")[0], &cursor))
	equal("stream of "+r.id, textOf(diary.Read(r.ctx, r.Runs, r.id, 0)), "[morning draft (reset) final]")
	equal("resumed stream of "+r.id, textOf(diary.Read(r.ctx, r.Runs, r.id, cursor)), "[draft (reset) final]")
}

// continueOnce negates its input for the second turn.
func continueOnce(w workflow.Ctx, from int) (string, error) {
	if from > 0 {
		_, stepErr := step(w, "turn 1", nil)
		_, waitErr := word.Wait(w, "first", decades)
		if err := errors.Join(stepErr, waitErr); err != nil {
			return "", err
		}
		return "", workflow.Continue(w, -from)
	}
	w.Finally("finally", func(w workflow.Ctx) error {
		_, err := step(w, "unlock", nil)
		return err
	})
	if _, err := step(w, "turn 2", nil); err != nil {
		return "", err
	}
	return word.Wait(w, "last", decades)
}

func awaitChild(w workflow.Ctx, from int) (string, error) {
	w.OnFailure("undo", func(w workflow.Ctx) error {
		_, err := step(w, "release", nil)
		return err
	})
	return workflow.Child(w, "child", child, w.ID(), from)
}

func awaitWaitingChild(r run) { r.child().awaitStep("word") }

// failToShip handles one failed step, and fails by another. Once restarted it hangs until the next generation.
func failToShip(w workflow.Ctx, from int) (string, error) {
	_, _ = step(w, "coupon", func(context.Context) error { return entity.Error("no coupon") })
	if _, err := step(w, "charge", nil); err != nil {
		return "", err
	}
	effect := w.ID() + " ship"
	return step(w, "ship", func(ctx context.Context) error {
		if len(recorded(effect)) == 1 {
			return errRefused
		}
		return hangIn(ctx, from)
	})
}
