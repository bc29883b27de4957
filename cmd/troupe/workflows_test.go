package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/workflow"
)

var confirmed = workflow.NewSignal[string]("confirmed")

// withOrders runs a test with a workflow whose input is its number of steps. A negative one stalls
// until fixed is set.
func withOrders(t *testing.T, fixed *atomic.Bool, test func(*cluster, *workflow.Runs[int, string])) {
	order := workflow.New("order", func(w workflow.Ctx, steps int) (string, error) {
		if steps < 0 && !fixed.Load() {
			panic("no price\x1b[2J")
		}
		for i := range steps {
			if _, err := workflow.Step(w, fmt.Sprint("pack\a", i), func(ctx context.Context) (string, error) {
				if i == 0 && entity.TaskAttempt(ctx) == 1 {
					return "", errors.New("no box")
				}
				return "secret label", nil
			}); err != nil {
				return "", err
			}
		}
		return confirmed.Wait(w, "confirmation", 24*time.Hour)
	})
	withCluster(t, 3, func(c *cluster) {
		var runs *workflow.Runs[int, string]
		for i := range 3 {
			var err error
			runs, err = order.Join(c.Node(i), entity.Sharding{Shards: 6})
			c.check(err)
		}
		test(c, runs)
	})
}

func TestWorkflowsListAndShow(t *testing.T) {
	tier.Need(t, tier.Full)
	withOrders(t, new(atomic.Bool), func(c *cluster, runs *workflow.Runs[int, string]) {
		for i, steps := range []int{1, 1100, 0, 0, 0, 0} {
			c.check(runs.Start(c.t.Context(), fmt.Sprint("o-", i), steps))
		}
		c.check(confirmed.Send(c.t.Context(), runs, "o-0", "secret \u202e"))
		time.Sleep(time.Minute)
		c.want("workflows", 0, "NAME RUNNING WAITING FAILING STALLED SUCCEEDED FAILED CANCELLED TERMINATED order 0 5 0 0 1 0 0 0")
		c.want("workflows list order", 0, "o-0 succeeded", "o-5 waiting")
		c.want("workflows list workflow.order", 0, "o-0 succeeded")
		c.want("why order o-0", exitFailure, "the type of a workflow's runs is workflow.order")

		var listed, stderr strings.Builder
		for after := "0"; after != ""; stderr.Reset() {
			run(c.t.Context(), c, strings.Fields("workflows list order --status waiting --limit 2 --after "+after), nil, &listed, &stderr)
			after = strings.TrimPrefix(regexp.MustCompile(`--after \d+`).FindString(stderr.String()), "--after ")
		}
		for i := 1; i <= 5; i++ {
			if strings.Count(listed.String(), fmt.Sprint("o-", i)) != 1 || strings.Count(listed.String(), "STATUS") != 3 {
				t.Fatalf("three pages should have each run once:\n%s", &listed)
			}
		}

		c.want("workflows show order o-0", 0, `order "o-0": succeeded`, "input: 1", `result: "secret \u202e"`, `pack\u00070 step`, `1 "secret label"`)
		if out := c.want("workflows show order o-0 --token-file /dev/null", 0, "need the token"); strings.Contains(out, "secret") {
			t.Errorf("payloads without the token: %s", out)
		}
		if out := c.want("workflows show order o-1", 0, "confirmation signal confirmed", "waiting until"); strings.Count(out, "pack") != 1100 {
			t.Errorf("%d steps", strings.Count(out, "pack"))
		}
		c.want("workflows show order o-9", exitFailure, "no such run")
		c.want("workflows list other", exitFailure, "has not joined")
		c.want("workflows list order --status lost", exitUsage, "must be one of")
	})
}

func TestDrillStalledRun(t *testing.T) {
	tier.Need(t, tier.Full)
	var fixed atomic.Bool
	withOrders(t, &fixed, func(c *cluster, runs *workflow.Runs[int, string]) {
		c.check(runs.Start(c.t.Context(), "a/1", -1))
		time.Sleep(time.Minute)
		c.want("why", exitProblem, `stalled run: workflow "order" has 1 stalled run; the first is "a/1": panicked: no price`)
		c.want("why workflow.order a/1", exitProblem, "the run is stalled", "no price")
		c.want("workflows list order --status stalled", 0, "a/1 stalled")
		c.want("workflows show order a/1", 0, `error: panicked: no price\u001b`)

		fixed.Store(true)
		c.want("workflows retry order a/1 --token-file /dev/null", exitDenied)
		c.want("workflows retry order a/1", 0)
		time.Sleep(time.Minute)
		c.want("why", 0)
		for node := range 3 {
			c.want(fmt.Sprintf("why workflow.order a/1 --addr %d/ops", node), 0, "not in memory", `the run waits for signal "confirmation" (confirmed) until`)
		}
		c.want("workflows retry order a/1", exitFailure, "not stalled")

		c.want("workflows cancel order a/1", exitFailure, "not confirmed")
		c.want("workflows cancel order a/1 --yes --token-file /dev/null", exitDenied)
		c.want("workflows cancel order a/1 --yes", 0)
		if _, err := runs.Result(c.t.Context(), "a/1"); !errors.Is(err, workflow.ErrCancelled) {
			t.Errorf("the result: %v", err)
		}
	})
}
