//go:build full || acceptance

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
)

var plan = entity.Method(jobs, "plan", func(_ *int, c entity.Ctx, n int) (int, error) {
	for i := range n {
		work.Remind(c, fmt.Sprint("r&", i), deliver.Every(24*time.Hour), "")
	}
	work.Remind(c, "\x1b[2J", deliver.After(24*time.Hour), "")
	return n, nil
})

func TestReminders(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		_, err := plan(c.t.Context(), c.App(0), "a/b", 1200)
		c.check(err)
		c.want("reminders cancel job a/b r&7", exitFailure, "not confirmed")
		c.want("reminders cancel -y job a/b r&7", 0, "cancelled")
		c.want("reminders cancel -y job a/b r&7", exitFailure, "no such reminder")
		list := c.want("reminders job a/b", 0, "r&1199 work", "every 24h0m0s", `\u001b[2J`)
		if got := strings.Count(list, "r&"); got != 1199 {
			c.t.Errorf("%d repeating reminders are listed, want 1199", got)
		}
		c.want("reminders job nobody --json", 0, "[]")
	})
}
