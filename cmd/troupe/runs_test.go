//go:build full || acceptance

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// A billing has a workflow that reserves, and then does what its input says.
type billing struct {
	*cluster
	runs     *workflow.Runs[string, string]
	reserved atomic.Int64
	release  chan struct{}
	deployed atomic.Bool // a release that mends "buggy", and renames the step of "renamed"
}

var undeployed = workflow.New("undeployed", func(workflow.Ctx, int) (int, error) { return 0, nil })

func (b *billing) bill(w workflow.Ctx, do string) (_ string, err error) {
	if _, err := workflow.Step(w, "reserve", func(context.Context) (int64, error) { return b.reserved.Add(1), nil }); err != nil {
		return "", err
	}
	switch do {
	case "wait":
		w.SetProgress("secret half")
		return confirmed.Wait(w, "confirmation", 24*time.Hour)
	case "fail":
		_, err = workflow.Step(w, "charge", func(context.Context) (int, error) { return 0, errors.New("declined") }, entity.Attempts(1))
	case "buggy":
		if !b.deployed.Load() {
			err = errors.New("a bug")
		}
	case "renamed":
		_, _ = workflow.Step(w, fmt.Sprint("debit-", b.deployed.Load()), func(context.Context) (int, error) { return 0, nil })
		if b.deployed.Load() {
			_ = workflow.Sleep(w, "delay", time.Minute)
			panic("another bug")
		}
		return confirmed.Wait(w, "confirmation", 24*time.Hour)
	case "void":
		w.OnFailure("void", func(workflow.Ctx) error { return nil })
		_, err = workflow.Step(w, "charge", func(context.Context) (int, error) { return 0, errors.New("no answer") }, entity.Attempts(1))
	case "flaky":
		_, err = workflow.Step(w, "charge", func(context.Context) (int, error) { return 0, errors.New("503") }, entity.Backoff(time.Minute, time.Minute))
	case "orphan":
		_, err = workflow.Child(w, "ship", undeployed, "parcel", 0)
	case "block":
		b.blockInADeepStackOfCalls(11)
	case "undo":
		w.OnFailure("release", func(w workflow.Ctx) error {
			_, err := workflow.Step(w, "slow", func(context.Context) (int, error) { time.Sleep(time.Hour); return 0, nil }, entity.Timeout(2*time.Hour))
			return err
		})
		err = errors.New("declined")
	}
	return "", err
}

func (b *billing) join(node int, s entity.Sharding, options ...workflow.Option) {
	var err error
	b.runs, err = workflow.New("bill", b.bill, options...).Join(b.Node(node), s)
	b.check(err)
}

func withBilling(t *testing.T, s entity.Sharding, test func(*billing), options ...troupetest.Option) {
	withCluster(t, 3, func(c *cluster) {
		b := &billing{cluster: c}
		for i := range 3 {
			b.join(i, s, workflow.Version(2))
		}
		test(b)
	}, options...)
}

// start starts runs whose IDs are the prefix and a number, and lets them settle.
func (b *billing) start(prefix, do string, n int) {
	for i := range n {
		b.check(b.runs.Start(b.t.Context(), fmt.Sprint(prefix, i), do))
	}
	time.Sleep(10 * time.Second)
}

// deploy replaces one node after another. join declares the workflows of each.
func (b *billing) deploy(join func(node int)) {
	for i := range 3 {
		b.check(b.Leave(i))
		b.check(b.Restart(i))
		join(i)
		var err error
		b.handlers[i], err = manage.Handler(b.Node(i), manage.Options{BasePath: "/ops", Token: token, OpenReads: true})
		b.check(err)
		time.Sleep(10 * time.Second)
	}
}

// onChange calls f before each change that is sent to node 0.
func (b *billing) onChange(f func(id string)) {
	var mu sync.Mutex
	b.first = handlerTransport(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			mu.Lock()
			f(r.URL.Query().Get("id"))
			mu.Unlock()
		}
		b.handlers[0].ServeHTTP(w, r)
	})
}

type handlerTransport http.HandlerFunc

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	return w.Result(), nil
}

var fewShards = entity.Sharding{Shards: 6}

func TestControlOneRun(t *testing.T) {
	withBilling(t, fewShards, func(b *billing) {
		b.start("a/%", "wait", 1)
		b.start("f", "fail", 1)
		b.check(workflow.NewSignal[int]("unread").Send(b.t.Context(), b.runs, "a/%0", 7))
		b.want("workflows wake bill a/%0", 0)
		b.want("workflows wake bill f0", exitFailure, "409", "has finished")
		b.want("workflows terminate bill a/%0", exitFailure, "not confirmed")
		b.want("workflows terminate bill a/%0 -y --token-file /dev/null", exitDenied)
		b.want("workflows terminate bill a/%0 -y --reason fraud", 0, "is terminated")
		b.want("workflows show bill a/%0", 0, ": terminated", "fraud", `progress: "secret half"`, "signal: unread")
		if out := b.want("workflows show bill a/%0 --token-file /dev/null", 0); strings.Contains(out, "secret") {
			t.Errorf("the progress without the token: %s", out)
		}
		b.want("why workflow.bill a/%0", 0, "the run was terminated: fraud")

		b.want("workflows restart bill f0 --dry-run", 0, "nothing was changed", "to repeat: 0")
		b.want("workflows restart bill f0 --dry-run --from reserve", 0, `to repeat: 1 step "reserve"`)
		b.want("workflows restart bill f0 --from-beginning", exitFailure, `step "reserve"`, "not confirmed")
		b.want("workflows restart bill f0 --dry-run --from typo", exitFailure, "409", `no step "typo"`)
		b.want("workflows restart bill f0 -y --from-beginning", 0, "is restarted", `step "reserve"`)
		time.Sleep(time.Minute)
		if n := b.reserved.Load(); n != 3 {
			t.Errorf("%d reservations, want one for each start and one for the restart", n)
		}

		b.want("workflows delete bill f0 -y", 0, "is deleted")
		b.want("workflows delete bill f0 -y", exitFailure, "404", "no such run")
		for _, line := range []string{
			"delete bill", "delete bill f0 --status failed", "delete bill --status failed --prefix=", "delete bill f0 --dry-run",
			"terminate bill --status succeeded", "restart bill f0 --from a --from-beginning",
		} {
			b.want("workflows "+line+" -y", exitUsage)
		}
	})
}

func TestFailingRunsAreNotWaiting(t *testing.T) {
	withBilling(t, fewShards, func(b *billing) {
		began := time.Now().Format(time.DateTime + " MST")
		b.start("x", "flaky", 2)
		b.start("w", "wait", 3)
		time.Sleep(10 * time.Minute)
		b.want("workflows", 0, "bill 0 3 2 0")
		b.want("workflows show bill x0", 0, `"x0": failing`)
		if out := b.want("workflows list bill --status waiting", 0, "w2"); strings.Contains(out, "x0") {
			t.Error("a failing run is listed as waiting")
		}
		if out := b.want("workflows list bill --prefix x1", 0, "x1 failing"); strings.Count(out, "\n") != 2 || !strings.HasSuffix(out, began+"\n") {
			t.Errorf("want one run that was started at %s", began)
		}
	})
}

func TestBulkChangesEachRunOnce(t *testing.T) {
	withBilling(t, fewShards, func(b *billing) {
		b.start("a/f", "fail", 1010) // two pages
		b.start("a/w", "wait", 20)
		b.start("b/w", "wait", 3)
		b.start("a/ok", "", 2)
		changes := map[string]int{}
		b.onChange(func(id string) { changes[id]++ })
		for _, step := range []struct {
			line        string
			code, count int
			text        string
		}{
			{"delete bill --prefix a/ --dry-run", 0, 0, "would delete 1032 of 1032 runs"},
			{"delete bill --prefix a/", exitFailure, 0, "Really delete 1032 runs of bill?"},
			{"restart bill --status failed -y", 0, 1010, "restart: 1010 of 1010 runs done"},
			{"wake bill --status waiting -y", 0, 23, "wake: 23 of 23 runs done"},
			{"restart bill --prefix a/ok --from reserve --dry-run", 0, 2, `step "reserve"`},
			{"restart bill --prefix a/ok --from typo -y", exitFailure, 2, "0 of 2 runs done, 0 left alone because they have changed, 2 failed"},
			{"cancel bill --prefix b/ -y --json", 0, 3, `"selected":3,"done":3`},
			{"terminate bill --prefix a/ -y", 0, 20, "20 of 20"},
			{"terminate bill --prefix a/ -y", 0, 0, "0 of 0"},
			{"delete bill --prefix a/w1 --status terminated -y", 0, 11, "11 of 11"},
		} {
			clear(changes)
			b.want("workflows "+step.line, step.code, step.text)
			total := 0
			for _, n := range changes {
				total += n
			}
			if total != step.count || len(changes) != total {
				t.Errorf("%s: %d requests for %d runs, want %d", step.line, total, len(changes), step.count)
			}
			time.Sleep(10 * time.Second)
		}
		b.want("workflows", 0, "bill 0 0 0 0 2 1000+ 3 9")
		b.want("workflows delete bill --status failed -y --token-file /dev/null", exitDenied, "0 of 1010")
	})
}

// readerFunc lets a test act while a command asks for confirmation.
type readerFunc func()

func (f readerFunc) Read([]byte) (int, error) { f(); return 0, io.EOF }

func TestBulkSkipsChangedRunsAndCanBeInterrupted(t *testing.T) {
	withBilling(t, fewShards, func(b *billing) {
		b.start("w", "wait", 50)
		ctx, interrupt := context.WithCancel(b.t.Context())
		defer interrupt()
		stdin := io.MultiReader(readerFunc(func() {
			if err := confirmed.Send(ctx, b.runs, "w0", ""); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Second)
		}), strings.NewReader("y\n"))
		var out strings.Builder
		if code := run(ctx, b, strings.Fields("workflows delete bill --status waiting --prefix w0"), stdin, &out, &out); code != 0 || !strings.Contains(out.String(), "1 left alone") {
			t.Errorf("exit code %d: %s", code, &out)
		}
		b.want("workflows show bill w0", 0, "succeeded")

		var sent atomic.Int64
		b.first = handlerTransport(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut {
				time.Sleep(2 * time.Second)
				if sent.Add(1) == 10 {
					interrupt()
				}
			}
			b.handlers[0].ServeHTTP(w, r)
		})
		out.Reset()
		code := run(ctx, b, strings.Fields("workflows terminate bill --status waiting -y"), nil, &out, &out)
		done := sent.Load()
		for _, text := range []string{"terminate: 0 of 49", "terminate: 8 of 49", fmt.Sprint("terminate: ", done, " of 49"), "interrupted"} {
			if code != exitFailure || !strings.Contains(out.String(), text) {
				t.Errorf("exit code %d, and want %q in:\n%s", code, text, &out)
			}
		}
		b.want("workflows terminate bill --status waiting -y", 0, fmt.Sprintf("%d of %[1]d runs done", 49-done))
	})
}

func TestWhyNamesMissingCode(t *testing.T) {
	withBilling(t, fewShards, func(b *billing) {
		b.start("o", "orphan", 1)
		b.start("u", "undo", 1)
		b.start("w", "wait", 1)
		time.Sleep(time.Minute)
		b.want("why workflow.bill o0", exitProblem, "whose workflow or method no member has", "deploy that workflow or method, or run: troupe workflows cancel bill ID")
		b.want("workflows show bill o0", 0, "no member has it")
		b.want("why", exitProblem, `type "workflow.undeployed" are pending`)
		b.want("why workflow.undeployed x", exitFailure, "this node has not joined that type", "stay stored")
		b.want("why workflow.bill u0", 0, `step "slow"`) // its error is not a reason to wait

		b.want("workflows terminate bill u0 -y", 0)
		b.deploy(func(node int) { b.join(node, fewShards, workflow.Version(1)) })
		b.want("workflows wake bill w0", 0)
		b.want("why workflow.bill w0", exitProblem, "the run is not executed: it has version 2", "deploy the workflow with version 2 or later")
		b.want("workflows show bill w0", 0, "running, not executed")
	})
}

func TestWhyHasTheStackOfABlockedRun(t *testing.T) {
	withBilling(t, fewShards, func(b *billing) {
		b.release = make(chan struct{})
		defer close(b.release)
		b.start("b", "block", 1)
		time.Sleep(time.Minute)
		for _, line := range []string{"why workflow.bill b0", "workflows show bill b0"} {
			var out strings.Builder
			run(b.t.Context(), b, strings.Fields(line), nil, &out, &out)
			if strings.Count(out.String(), "blockInADeepStackOfCalls") != 11 || !strings.Contains(out.String(), ").bill (runs_test.go") {
				t.Errorf("%s lacks a part of the stack: %s", line, &out)
			}
		}
	})
}

func (b *billing) blockInADeepStackOfCalls(depth int) {
	if depth > 1 {
		b.blockInADeepStackOfCalls(depth - 1)
	}
	<-b.release
}

func TestRetiredWorkflowWithItsOwnShardFunction(t *testing.T) {
	withBilling(t, entity.Sharding{Shards: 6, ShardOf: func(id string, n int) int { return len(id) % n }}, func(b *billing) {
		b.start("w", "wait", 1)
		b.deploy(func(int) {})
		b.want("workflows show bill w0 --addr 2/ops", exitFailure, "409", "call workflow.JoinRetired with the Sharding")
	})
}

func TestRunsOfARetiredWorkflow(t *testing.T) {
	for _, sharding := range []entity.Sharding{{}, fewShards, {Shards: 6, Ring: &shard.Ring{}}} {
		withBilling(t, sharding, func(b *billing) {
			b.start("w", "wait", 6)
			b.start("keep", "wait", 6)
			b.deploy(func(node int) {
				if node == 1 {
					b.want("workflows list bill", exitFailure, "404", "send the request to a member that has")
				}
			})
			b.want("workflows show bill w0 --token-file /dev/null", exitFailure, "has not joined", "with the token")
			b.want("workflows list bull", exitFailure, "the store has no runs of it")
			b.Partition(2)
			b.want("workflows show bill w0", exitFailure, "503", "may declare it")
			b.Heal()
			time.Sleep(10 * time.Second)
			if joined := workflow.Managers(b.Node(0)); len(joined) > 0 {
				t.Fatalf("a refused request has joined %s", joined[0].Name())
			}

			b.want("workflows terminate bill w0 -y --addr 2/ops", 0) // which is not the oldest
			b.want("why", exitProblem, `no member declares workflow "bill"`)
			b.want("workflows show bill w0 --addr 1/ops", 0, "terminated")
			b.want("workflows list bill", 0, "w0 terminated", "w5 waiting")
			b.want("workflows cancel bill w1 -y", exitFailure, "does not declare")
			b.want("workflows delete bill --prefix w -y", 0, "6 of 6")
			b.check(confirmed.Send(b.t.Context(), workflow.Managers(b.Node(0))[0], "keep0", ""))
			b.want("why workflow.bill keep0", exitProblem, "no longer declared")

			b.deploy(func(node int) { b.join(node, sharding, workflow.Version(2)) })
			for i := 1; i < 6; i++ {
				b.check(confirmed.Send(b.t.Context(), b.runs, fmt.Sprint("keep", i), ""))
			}
			b.start("w", "", 6)
			time.Sleep(time.Minute)
			b.want("workflows", 0, "bill 0 0 0 0 12 0 0 0")
		})
	}
}

func TestRestartAsksForAKeyInDoubt(t *testing.T) {
	withBilling(t, entity.Sharding{Shards: 2}, func(b *billing) {
		const restart = "workflows restart bill --from-beginning "
		b.start("v", "void", 3)
		b.want(restart+"v0 --dry-run", 0, `step "charge" its outcome is unknown`)
		b.want(restart+"v0", exitFailure, "Which idempotency key?", "nothing was changed")
		b.want(restart+"--status failed -y", exitFailure, "3 failed", "--new-key STEP")
		b.want(restart+"v0 -y --new-key charges", exitFailure, "not in doubt")
		b.want(restart+"v1 -y --same-keys", 0, "key: same")
		b.input = "new\ny\n"
		b.want(restart+"v0", 0, "is restarted", "key: new")
		time.Sleep(time.Second)
		b.want(restart+"--status failed -y --new-key charge", 0, "3 of 3 runs done")
	})
}

func TestARestartsPreviewNamesTheSignalsThatArePutBack(t *testing.T) {
	paying := workflow.New("paying", func(w workflow.Ctx, _ int) (int, error) {
		w.Undo("charge", func(w workflow.Ctx) error { return workflow.Sleep(w, "refund", 0) })
		if _, err := workflow.Step(w, "charge", func(context.Context) (int, error) { return 0, nil }); err != nil {
			return 0, err
		}
		_, err := confirmed.Wait(w, "webhook", time.Hour)
		return 0, errors.Join(err, errors.New("no carrier"))
	})
	withCluster(t, 1, func(c *cluster) {
		runs, err := paying.Join(c.Node(0), fewShards)
		c.check(err)
		c.check(confirmed.SendOrStart(c.t.Context(), runs, "a", 0, "paid"))
		time.Sleep(10 * time.Second)
		c.want("workflows restart paying a --dry-run", 0, "to repeat: 1", `gets the same value again: "webhook"`)
		c.want("workflows show paying a", 0, "undo done", "troupe.undo charge")
	})
}

func TestAChangeAppliesOnlyToTheRunAsItWasPreviewed(t *testing.T) {
	withBilling(t, fewShards, func(b *billing) {
		for i, c := range []struct{ line, want string }{
			{"restart bill %s0 --from-beginning", "has changed"},
			{"restart bill --prefix %s --from-beginning", "1 of 2 runs done, 1 left alone because they have changed"},
			{"restart bill --prefix %s --error bug --from reserve", "1 of 2 runs done, 1 left alone because they have changed"},
			{"delete bill --prefix %s", "1 of 2 runs done, 1 left alone because they have changed"},
			{"delete bill %s0", "has changed"},
		} {
			prefix := fmt.Sprint("p", i, "-")
			b.deployed.Store(false)
			b.start(prefix, "buggy", 2)
			b.deployed.Store(true)
			colleague := readerFunc(func() {
				if _, err := b.runs.Restart(b.t.Context(), prefix+"0"); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Second)
			})
			var out strings.Builder
			run(b.t.Context(), b, strings.Fields("workflows "+fmt.Sprintf(c.line, prefix)), io.MultiReader(colleague, strings.NewReader("y\n")), &out, &out)
			if !strings.Contains(out.String(), c.want) {
				t.Errorf("%s: want %q in:\n%s", c.line, c.want, &out)
			}
		}
	})
}

func TestOnlyOneOfManyConfirmationsOfAPreviewApplies(t *testing.T) {
	withBilling(t, fewShards, func(b *billing) {
		const restart = "workflows restart bill f0 --from-beginning "
		b.start("f", "fail", 1)
		words := strings.Fields(b.want(restart+"--dry-run", 0, "--revision"))
		var operators sync.WaitGroup
		var applied atomic.Int64
		for range 8 {
			operators.Go(func() {
				code := run(b.t.Context(), b, strings.Fields(restart+"-y --revision "+words[len(words)-1]), nil, io.Discard, io.Discard)
				if code == 0 {
					applied.Add(1)
				}
			})
		}
		operators.Wait()
		if applied.Load() != 1 {
			t.Errorf("%d restarts were applied, want 1", applied.Load())
		}
	})
}

func TestSkipFreesAllRunsWithOneDivergence(t *testing.T) {
	withBilling(t, fewShards, func(b *billing) {
		b.start("r", "renamed", 3)
		b.deployed.Store(true)
		b.want("workflows wake bill --prefix r -y", 0)
		time.Sleep(2 * time.Minute)
		b.want("why workflow.bill r0", exitProblem, "has not reached the stored steps", "troupe workflows skip bill ID")
		b.want("workflows restart bill --status stalled -y", exitFailure, "0 of 3", "accept the difference with Skip")
		b.want("workflows skip bill r0 --dry-run", 0, "nothing was changed", `"debit-false": the code has not reached this step`)
		b.want("workflows skip bill r0 -y", 0, "goes on with the current code")
		time.Sleep(2 * time.Minute)

		var out strings.Builder
		run(b.t.Context(), b, strings.Fields("workflows skip bill --prefix r"), strings.NewReader("y\n"), &out, &out)
		for _, want := range []string{`In 2 of the runs, "debit-false"`, `"r0" is left out`, "skip: 2 of 2 runs done"} {
			if !strings.Contains(out.String(), want) {
				t.Errorf("want %q in:\n%s", want, &out)
			}
		}
	})
}

func TestShowListsWhatATerminatedRunOwesAndItsWholeInput(t *testing.T) {
	type session struct {
		Charger   string `json:"charger"`
		Connector int    `json:"connector"`
	}
	var key atomic.Value
	charging := workflow.New("charging", func(w workflow.Ctx, _ session) (int, error) {
		w.Finally("unlock", func(workflow.Ctx) error { return nil })
		w.Undo("hold", func(workflow.Ctx) error { return nil })
		if _, err := workflow.Step(w, "hold", func(ctx context.Context) (int, error) { key.Store(entity.TaskKey(ctx)); return 0, nil }); err != nil {
			return 0, err
		}
		return 0, workflow.Sleep(w, "charge", time.Hour)
	})
	withCluster(t, 1, func(c *cluster) {
		runs, err := charging.Join(c.Node(0), fewShards)
		c.check(err)
		c.check(runs.Start(c.t.Context(), "a", session{Charger: "c5"}))
		time.Sleep(10 * time.Second)
		c.check(runs.Terminate(c.t.Context(), "a", ""))
		c.want("workflows show charging a", 0, `{"charger":"c5","connector":0}`, `Finally "unlock"`, fmt.Sprint(`Undo "hold", whose step has the idempotency key `, key.Load()))
	})
}

func TestATerminatedParentListsAndRunsTheUndosOfItsChild(t *testing.T) {
	payment := workflow.New("payment", func(w workflow.Ctx, _ int) (int, error) {
		w.Undo("hold", func(workflow.Ctx) error { return nil })
		return workflow.Step(w, "hold", func(context.Context) (int, error) { return 0, errors.New("no answer") })
	})
	booking := workflow.New("booking", func(w workflow.Ctx, _ int) (int, error) { return workflow.Child(w, "pay", payment, "p", 0) })
	withCluster(t, 1, func(c *cluster) {
		ctx, err := entity.Join(c.t.Context(), c.Node(0), fewShards, payment, booking)
		c.check(err)
		c.check(booking.From(ctx).Start(ctx, "a", 0))
		time.Sleep(10 * time.Second)
		c.check(booking.From(ctx).Terminate(ctx, "a", ""))
		time.Sleep(time.Second)
		c.want("workflows show booking a", 0, `payment "p" owes Undo "hold", whose step has the idempotency key`)
		c.want("workflows restart booking a --dry-run", 0, "goes on where it was terminated", "restart it as cancelled")
		c.want("workflows restart booking a --as-cancelled --from pay", exitUsage, "repeats no step")
		c.want("workflows restart booking a --as-cancelled -y", 0, "is restarted", "no further step")
		time.Sleep(10 * time.Second)
		c.want("workflows show payment p", 0, "cancelled", "undo done")
	})
}
