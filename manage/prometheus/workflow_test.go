package prometheus_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store/storetest"
)

func TestWorkflowValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		runs := c.App(0).imports
		if text := c.App(0).scrape(t); strings.Contains(text, "runs_stalled{") {
			t.Error("the node reports stalled runs before it has read them")
		}
		var err error
		for i, input := range []string{"", "", "fail", "stall", "stall", "sleep", "sleep", "sleep"} {
			for range 2 { // a repeat is the same run
				err = errors.Join(err, runs.Start(t.Context(), fmt.Sprint("secret-", i), input))
			}
		}
		if err = errors.Join(err, runs.Cancel(t.Context(), "secret-6"), runs.Terminate(t.Context(), "secret-7", "")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		c.db.Set(storetest.Hang) // the last count stays
		time.Sleep(time.Minute)
		text := c.App(0).scrape(t)
		for _, want := range []string{
			`started_total{workflow="import"} 8`, `stalled{workflow="import"} 2`, `finished_total{status="succeeded",workflow="import"} 2`,
			`finished_total{status="failed",workflow="import"} 1`, `finished_total{status="cancelled",workflow="import"} 1`,
			`finished_total{status="terminated",workflow="import"} 1`,
		} {
			if !strings.Contains(text, "\ntroupe_workflow_runs_"+want+"\n") {
				t.Errorf("missing %s", want)
			}
		}
		if !strings.Contains(text, `troupe_held_work{kind="stalled run",type="workflow.import"} 2`) {
			t.Error("the stalled runs are not counted as held work")
		}
		if t.Failed() || strings.Contains(text, "secret-") {
			t.Error(text)
		}
	})
}

// The run stalls at once and is passivated. All nodes are down from minute 7 to 8, and it is retried in minute 10.
func TestStalledRunFiresItsAlertUntilARetry(t *testing.T) {
	tier.Need(t, tier.Full)
	check := func(t *testing.T, err error) {
		if err != nil {
			t.Error(err)
		}
	}
	series := recordSteps(t, 44, map[int]func(*testing.T, cluster){
		0:  func(t *testing.T, c cluster) { check(t, c.App(0).imports.Start(t.Context(), "a", "stall")) },
		27: func(_ *testing.T, c cluster) { c.Kill(0); c.Kill(1); c.Kill(2) },
		32: func(t *testing.T, c cluster) { check(t, errors.Join(c.Restart(0), c.Restart(1), c.Restart(2))) },
		40: func(t *testing.T, c cluster) { c.fixed.Store(true); check(t, c.App(1).imports.Retry(t.Context(), "a")) },
	})
	var moments []object
	for step := range 44 {
		var firing []object
		if 1 <= step && step <= 40 {
			firing = []object{{"labels": `{alertname="TroupeWorkflowStalled",workflow="import"}`, "value": 1}}
		}
		// A restart after a crash has an alert of its own.
		const alerts = `group by (alertname, workflow) (ALERTS{alertstate="firing",alertname!="TroupeMemberUnreachable"})`
		moments = append(moments, object{"expr": alerts, "eval_time": fmt.Sprint(15*step, "s"), "exp_samples": firing})
	}
	testRules(t, []object{{"interval": "15s", "input_series": series, "promql_expr_test": moments}})
}
