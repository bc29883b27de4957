//go:build full || acceptance

package main

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func TestDrillFailingItems(t *testing.T) {
	flow := workflow.New("load", func(w workflow.Ctx, rows int) (int, error) {
		return workflow.Sweep(w, "rows", importRows(rows), 5, func(_ context.Context, r importRow) error {
			if r.Line == 30 {
				return entity.Permanent(errors.New("no price\x1b[2J"))
			} else if r.Line%10 == 0 {
				return errors.New("down")
			}
			return nil
		})
	})
	withCluster(t, 3, func(c *cluster) {
		for i := range 3 {
			c.check(ok(flow.Join(c.Node(i), entity.Sharding{Shards: 6})).Start(c.t.Context(), "a/1", 40))
		}
		time.Sleep(time.Minute)
		c.want("workflows list load --status failing", 0, "a/1 failing")
		c.want("workflows show load a/1", 0, `"a/1": failing`, "3 of 40 items are failing")
		c.want("why workflow.load a/1", exitProblem, "3 of 40 items are failing")
		c.want("workflows items load a/1", 0, "rows 40 36 3 1 0")
		c.want("workflows items load a/1 rows --limit 2", 0, "20 failing", `"Line":20`, "rows item 20: down", "--after 20")
		out := c.want("workflows items load a/1 rows --after 20 --token-file /dev/null", 0, "30 failed 1", `no price\u001b`)
		if strings.Contains(out, "Line") || strings.Contains(out, "item 20") {
			t.Errorf("values without the token, or the wrong page: %s", out)
		}
		c.want("workflows items load a/1 rows --json", 0, `"gaveUp":true`)
		c.want("workflows items load a/1 other", exitFailure, "no failures of a sweep")
		c.want("workflows items load b", exitFailure, "no such run")
		c.want("workflows retry-items load b rows all", exitFailure, "no such run")
		c.want("workflows retry-items load a/1 other all", exitFailure, "400", "no failures of a sweep")
		c.want("workflows retry-items load a/1 rows all --token-file /dev/null", exitDenied)
		c.want("workflows retry-items load a/1 rows 10 30 30", 0, "retried: 2")
		c.want("workflows skip-items load a/1 rows --yes", exitUsage)
		c.want("workflows skip-items load a/1 rows all", exitFailure, "not confirmed")
		c.want("workflows skip-items load a/1 rows 10 11 --yes", exitFailure, "item 11 is not among")
		for _, items := range []string{",", "10-20", "0", "all 10"} {
			c.want("workflows skip-items load a/1 rows --yes "+items, exitFailure, "no such number")
		}
		c.want("workflows skip-items load a/1 rows all --yes", 0, "skipped: 4")
		time.Sleep(10 * time.Second)
		c.want("workflows show load a/1", 0, "succeeded", "result: 36")
		c.want("why", 0)
	})
}
