//go:build full || acceptance

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/workflow"
)

// wantReported checks on each node whether /why and the list have the workflow as undeclared.
func (b *billing) wantReported(want bool) {
	b.t.Helper()
	for i := range 3 {
		inWhy := strings.Contains(fmt.Sprint(extension.Open(manage.Options{}).Waits(b.Node(i))), `no member declares workflow "bill"`)
		inList := strings.Contains(b.want(fmt.Sprintf("workflows --json --addr %d/ops", i), 0), `"undeclared":true`)
		if inWhy != want || inList != want {
			b.t.Errorf("node %d reports the workflow in /why: %v, in the list: %v; want %v", i, inWhy, inList, want)
		}
	}
}

func (b *billing) joinRenamed(node int) {
	_, err := workflow.New("invoice", b.bill).Join(b.Node(node), fewShards)
	b.check(err)
}

func TestRenamedWorkflowIsReported(t *testing.T) {
	for _, c := range []struct{ do, row, end string }{
		{"wait", "bill 0 50 0 0 3 0 0 0", "terminate"},
		{"wait", "bill 0 50 0 0 3 0 0 0", "delete"},
		{"flaky", "bill 0 0 50 0 3 0 0 0", "terminate"},
		{"undo", "bill 50 0 0 0 3 0 0 0", "delete"},
	} {
		withBilling(t, fewShards, func(b *billing) {
			b.start("done", "", 3)
			b.start("w", c.do, 50)
			b.deploy(func(node int) {
				b.joinRenamed(node)
				time.Sleep(20 * time.Second)
				if node == 1 { // only node 2 still declares it
					if waits := fmt.Sprint(extension.Open(manage.Options{}).Waits(b.Node(0)), extension.Open(manage.Options{}).Waits(b.Node(1))); strings.Contains(waits, "no member declares") {
						t.Errorf("reported during the deployment: %s", waits)
					}
				}
			})
			b.wantReported(true)
			b.want("why", exitProblem, "undeclared workflow", `workflow "bill", which has 50 unfinished runs`, "troupe workflows list bill")
			b.want("workflows", 0, c.row, "invoice 0", `No member declares workflow "bill"`)
			b.want("workflows list bill --token-file /dev/null", 0, "w49", "done0 succeeded")
			b.want("why workflow.bill w1", exitProblem, `no member declares workflow "bill"`)
			if joined := workflow.Managers(b.Node(0)); len(joined) != 1 {
				t.Errorf("reading has joined a workflow: the node has %d", len(joined))
			}

			b.want("workflows "+c.end+" bill w0 -y", 0)
			time.Sleep(10 * time.Second)
			b.want("why", exitProblem, "49 unfinished runs")
			b.want("why workflow.bill w1", exitProblem, "the run is", `no member declares workflow "bill"`)
			b.want("why workflow.bill done0", 0, "the run has succeeded")
			b.want("workflows "+c.end+" bill --prefix w -y", 0, "49 of 49")
			time.Sleep(10 * time.Second)
			b.wantReported(false)
			if list := b.want("workflows", 0); strings.Contains(list, "bill") {
				t.Errorf("the list still has the workflow:\n%s", list)
			}
		})
	}
}

func TestWorkflowOfOneMemberIsReportedOnlyAfterItLeaves(t *testing.T) {
	withCluster(t, 3, func(c *cluster) {
		b := &billing{cluster: c}
		b.join(0, entity.Sharding{Shards: 2})
		b.start("w", "wait", 3)
		b.check(b.Restart(1)) // which makes the nodes look for stored runs
		var err error
		b.handlers[1], err = manage.Handler(b.Node(1), manage.Options{BasePath: "/ops"})
		b.check(err)
		for range 30 {
			time.Sleep(time.Second)
			b.wantReported(false)
		}
		b.check(b.Leave(0))
		time.Sleep(20 * time.Second)
		b.want("why --addr 1/ops", exitProblem, `no member declares workflow "bill"`)
	})
}

func TestDeclaringAWorkflowAgainEndsItsReport(t *testing.T) {
	withBilling(t, fewShards, func(b *billing) {
		b.start("w", "wait", 3)
		b.deploy(func(int) {})
		b.wantReported(true)
		b.join(0, fewShards, workflow.Version(2))
		time.Sleep(15 * time.Second)
		b.wantReported(false)
	})
}
