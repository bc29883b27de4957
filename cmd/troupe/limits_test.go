package main

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func TestLimitsAreReportedWithTheirNumbersAndCounts(t *testing.T) {
	withCluster(t, 3, func(c *cluster) {
		c.want("limits --json", 0, "[]")
		api := entity.NewLimit("api", entity.PerKey(2), entity.Total(3))
		export := workflow.New("export", func(w workflow.Ctx, _ int) (int, error) {
			return workflow.Step(w, "call", func(context.Context) (int, error) {
				time.Sleep(20 * time.Second)
				return 0, nil
			}, api.For("tenant"))
		})
		var runs *workflow.Runs[int, int]
		for i := range 3 {
			c.check(api.Join(c.Node(i)))
			c.check(entity.NewLimit("mail", entity.Rate(5+i/2, time.Minute)).Join(c.Node(i)))
			var err error
			runs, err = export.Join(c.Node(i), fewShards)
			c.check(err)
		}
		for i := range 7 {
			c.check(runs.Start(c.t.Context(), fmt.Sprint(i), 0))
			time.Sleep(time.Second)
		}
		time.Sleep(3 * time.Second)
		c.want("limits", 0, "LIMIT HELD WAITING NUMBERS api 2 5 PerKey(2) Total(3) mail 0 0 Rate(5, 1m0s) or Rate(6, 1m0s)")
		c.want("why", 0, `Limit "api" has PerKey(2) Total(3): 2 hold a permit and 5 wait.`)
		c.want("why workflow.export 6", 0, "the limit has PerKey(2) Total(3), and in the cluster 2 hold a permit and 5 wait")
		time.Sleep(2 * time.Minute)
		c.want("limits", 0, "api 0 0")
	})
}
