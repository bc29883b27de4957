package swarm

import (
	"context"
	"strings"
	"time"

	"github.com/troupe-go/troupe/workflow"
)

// operate cancels or terminates a run, and perhaps restarts it once.
func (sim *simulation) operate(f *flow, node int) {
	verb, restarts := strings.CutSuffix(f.control, " restart")
	var run workflow.Run
	status := func() (err error) {
		return sim.retry(node, 2*time.Second, false, func(ctx context.Context, a *app) (err error) {
			run, err = a.runs.Status(ctx, f.id)
			return err
		})
	}
	if !sim.await(6*time.Second, 200*time.Millisecond, func() bool { return status() == nil }) {
		return
	}
	time.Sleep(f.after)
	tries := 0
	err := sim.retry(node, 2*time.Second, false, func(ctx context.Context, a *app) error {
		tries++
		switch verb {
		case "cancel":
			return a.runs.Cancel(ctx, f.id)
		case "terminate":
			return a.runs.Terminate(ctx, f.id, "planned")
		}
		return nil
	})
	sim.logf("operator: %s %s: %v", verb, f.id, err)
	know := func(what string) { sim.locked(func() { sim.operated[f] = what }) }
	know("?")
	if err == nil && verb == "terminate" {
		know("terminated")
	}
	if !restarts {
		return
	}
	finished := sim.await(20*time.Second, 300*time.Millisecond, func() bool { return status() == nil && run.Status.Finished() })
	if !finished || run.Status == workflow.Succeeded {
		return
	}
	var options []workflow.RestartOption
	if verb != "terminate" {
		options = append(options, workflow.FromBeginning())
	}
	ctx, cancel := context.WithTimeout(sim.ctx, 5*time.Second)
	defer cancel()
	know("?")
	repeated, err := sim.runningNode(node, false).runs.Restart(ctx, f.id, options...)
	sim.logf("operator: restart %s: %v, %v", f.id, repeated, err)
	if err == nil && tries == 1 { // otherwise an earlier request may still arrive
		sim.count("restarts")
		know("restarted")
	}
}
