//go:build full || acceptance

package main

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/workflow"
)

func TestLimitsAreReportedAndChanged(t *testing.T) {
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

		c.want("limits pause api", 0, "paused the whole limit")
		c.want("limits pause api --key tenant --addr 1/ops", 0, `paused key "tenant"`)
		for i := range 7 {
			c.check(runs.Start(c.t.Context(), fmt.Sprint("later", i), 0))
		}
		time.Sleep(time.Minute)
		c.want("limits pause api", 0, "paused for 1m0s")
		c.want("why", exitProblem, "[paused for 1m0s; keys changed: 1, paused: 1]: 0 hold a permit and 7 wait")
		c.want("why workflow.export later0", 0, `key "tenant" has been paused for 1m0s; the limit has been paused for 1m0s`, "troupe limits resume api")
		c.want("limits set api --total 50", 0)
		c.want("limits set api --rate 10/s", 0, "set to Total(50) Rate(10, 1s)")
		c.want("limits set api --key tenant --per-key 5 --key-rate 600/m", 0)
		c.want("limits pause api --key=", 0, `paused key ""`)
		c.want("limits pause api --key \x1b[2J\xff", 0)
		c.want("limits resume api", 0, "paused: 3")
		c.want("limits show api --addr 2/ops", 0, "Declared: PerKey(2) Total(3)", "(all) no PerKey(2) Total(50) Rate(10, 1s)", "tenant 1m0s PerKey(5) KeyRate(600, 1m0s)")
		c.want("limits show api --json", 0, `{"key":"tenant","numbers":"PerKey(5) KeyRate(600, 1m0s)","paused":"2000-`)
		c.want("limits resume api --key tenant", 0)
		time.Sleep(3 * time.Second)
		c.want("limits", 0, "api 5 2 PerKey(2) Total(50)")
		c.want("limits reset api", 0)
		c.want("limits show api", 0, "(all) no PerKey(2) Total(3)", "tenant no PerKey(5)")

		c.want("limits set api", exitUsage, "at least one number")
		c.want("limits set api --total 0", exitUsage, "must be positive")
		c.want("limits pause api tenant", exitUsage)
		c.want("limits pause apy", exitFailure, "no limit with the name")
		c.db.Set(storetest.LoseRequest)
		c.want("limits pause mail", exitFailure, "503")
		c.db.Set(storetest.None)
		t.Setenv("TROUPE_TOKEN", "")
		c.want("limits pause api", exitDenied)
	})
}
