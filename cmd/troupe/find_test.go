//go:build full || acceptance

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func TestRunsAreFoundAndChangedByErrorAndTime(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		var mended atomic.Bool
		pay := workflow.New("pay", func(w workflow.Ctx, n int) (int, error) {
			switch {
			case n%3 == 0:
				return 0, fmt.Errorf("%s:declined", w.ID())
			case n%3 == 1 && !mended.Load():
				return 0, fmt.Errorf("%s:unrouted", w.ID())
			}
			return n, nil
		})
		d.deploy(2, pay)
		for n := range 90 {
			d.check(pay.From(d.ctx).Start(d.ctx, fmt.Sprint("order-", n), n))
			time.Sleep(time.Second)
		}
		found := func(filter string) string {
			return strings.Join(regexp.MustCompile(`(?m)^order-\d+`).FindAllString(d.want("workflows find pay "+filter, 0), -1), " ")
		}
		d.equal("the newest", found("--limit 3"), "order-89 order-88 order-87")
		d.equal("by error", found("--error unrouted --limit 2"), "order-88 order-85")
		d.equal("by time", found("--status failed --since 13.5s --until 8.5s"), "order-81 order-79 order-78")
		d.equal("by prefix", found("--prefix order-1 --cause *:declined"), "order-18 order-15 order-12")
		d.equal("by step", found("--step charge")+found("--step - --limit 1"), "order-88")
		d.want("workflows failures", 0, "30", "*:declined", "*:unrouted")
		d.want("end-attempts -y workflow.pay", 0, "were ended: 0")
		d.want("end-attempts -y pay", exitFailure, "workflow.NAME")
		d.want("workflows delete -y pay --error=", exitFailure, "empty")
		d.want("workflows delete -y pay --since yesterday", exitFailure, "neither a time")
		d.equal("a misspelt filter", d.request("GET", "/workflows/pay/runs?eror=x", ""), 400)
		mended.Store(true)
		d.want("workflows restart -y pay --error unrouted", 0, "30 of 30 runs done")
		d.await("workflows --json", `"succeeded":60`)
		d.logged(`action="restart a run of workflow pay"`, 30)
		d.equal("by prefix", d.want("entities workflow.pay --prefix order-89", 0), "order-89\n")
	})
}

func TestAnOperatorRetriesNowAndSignals(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		approval := workflow.NewSignal[struct{ Amount int64 }]("refund-approval")
		keys := make(chan string, 3)
		refund := workflow.New("refund", func(w workflow.Ctx, _ int) (int64, error) {
			_, err := workflow.Step(w, "ask", func(ctx context.Context) (int, error) {
				keys <- entity.TaskKey(ctx)
				if entity.TaskAttempt(ctx) < 3 {
					return 0, errors.New("the bank is away")
				}
				return 0, nil
			}, entity.Backoff(time.Hour, time.Hour), entity.RetryFor(entity.Forever))
			approved, missed := approval.Wait(w, "approval", time.Hour)
			return approved.Amount, errors.Join(err, missed)
		})
		nightly := workflow.New("nightly", func(workflow.Ctx, time.Time) (int, error) { return 0, nil }, workflow.Schedule(deliver.Every(24*time.Hour)))
		d.deploy(2, refund, nightly)
		d.want("workflows start refund a 0", 0)
		for _, selection := range []string{"a", "--error bank"} {
			d.await("workflows find refund", "the bank is away")
			d.want("workflows retry-now -y refund "+selection, 0)
			time.Sleep(10 * time.Second)
		}
		if len(keys) != 3 {
			d.t.Fatalf("got %d attempts, want 3", len(keys))
		}
		d.equal("the key of a retry", <-keys, <-keys)
		d.equal("failed attempts", strings.Count(d.want("workflows show refund a --json", 0), `"number"`), 2)
		d.want("workflows retry-now refund a", exitFailure, "409", "waiting for a retry")
		d.want("workflows signal refund a refund-approval {} --key=", exitUsage, "--key is empty")
		d.want("workflows signal refund a aproval", exitFailure, "declares no signal")
		d.want(`workflows signal refund a refund-approval {"Amount":"9"}`, exitFailure, "400", "Amount")
		d.want(`workflows signal refund a refund-approval {} --token-file `+os.DevNull, exitDenied)
		d.want(`workflows signal refund a refund-approval {"Amount":9007199254740993}`, 0)
		d.await("workflows show refund a", "result:    9007199254740993")
		d.want("workflows schedules", 0, "nightly every 24h")
	})
}

func TestSignalsOfOneNameWithTwoTypes(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		amount, name := workflow.NewSignal[int]("answer"), workflow.NewSignal[string]("answer")
		d.deploy(1,
			workflow.New("quote", func(w workflow.Ctx, _ int) (int, error) { return amount.Wait(w, "answer", time.Hour) }),
			workflow.New("review", func(w workflow.Ctx, _ int) (string, error) { return name.Wait(w, "answer", time.Hour) }))
		d.want("workflows start quote a 0", 0)
		d.want("workflows start review a 0", 0)
		d.want(`workflows signal quote a answer "ann"`, exitFailure, `"answer:int" "answer:string"`)
		d.want(`workflows signal quote a answer:bool true`, exitFailure, `"answer:int" "answer:string"`)
		d.want(`workflows signal quote a answer:int 40`, 0)
		d.want(`workflows signal review a answer:string "ann"`, 0)
		d.await("workflows show quote a", "result:    40")
		d.await("workflows show review a", `result:    "ann"`)
	})
}
