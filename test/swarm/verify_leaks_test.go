package swarm

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

// checkLeftovers closes all connections and deletes all runs. Nothing of them may stay.
func (v *verifier) checkLeftovers() {
	v.locked(func() {
		for _, l := range v.listeners {
			l.close()
		}
		for _, seen := range v.watchers {
			seen.close()
		}
	})
	for _, m := range workflow.Managers(v.app.node) {
		v.mustAnswer("a deletion", func(ctx context.Context) error {
			runs, err := collect(m.Find(ctx, workflow.Filter{}))
			for i := 0; i < len(runs) && err == nil && m.Name() != "tick"; i++ {
				err = m.Delete(ctx, runs[i].ID)
			}
			return err
		})
	}
	for _, l := range v.dead {
		v.mustAnswer("a dead letter", func(ctx context.Context) error { return deliver.Discard(ctx, v.app.node, l.ID) })
	}
	var left []string
	if !v.await(settleTimeout, 500*time.Millisecond, func() bool { left = v.leftovers(); return len(left) == 0 }) {
		v.failf("leak: %.900v", fmt.Sprint(left))
	}
}

func (v *verifier) leftovers() []string {
	left := v.rows(func(driver.Message) bool { return true })
	for _, typ := range []string{"task.task", "task.failing", "stream.words", "workflow.flow", "workflow.collector"} {
		if ids, _, _ := paging.ListIDs(v.ctx, v.db, driver.TypeID{Cluster: "troupe", Type: typ}, "", driver.MaxPage); len(ids) > 0 {
			left = append(left, fmt.Sprint(typ, ids))
		}
	}
	if dead, _ := v.db.CountDeadLetters(v.ctx, "troupe"); len(dead) > 0 {
		left = append(left, fmt.Sprint("dead letters ", dead))
	}
	for i := range v.nodes {
		for _, wait := range v.cluster.Node(i).Why().Waits {
			if wait.What != inbox.WaitDeadLetter {
				left = append(left, fmt.Sprintf("node %d says: %v", i, wait))
			}
		}
	}
	if len(left) > 0 {
		return left
	}
	return slices.Sorted(maps.Keys(goroutines("/internal/entities/txn.", "/internal/entities/live.", "/internal/entities/viewcache.", "/workflow.(*execution)")))
}

// checkShutdown checks that the stopped nodes have left no goroutine, and have called every cleanup.
func (sim *simulation) checkShutdown() {
	if left := goroutines("troupe-go/troupe"); len(left) > 0 {
		sim.failf("leak: after the end of all nodes: %v", slices.Sorted(maps.Keys(left)))
	}
	if n := sim.active.Load(); n != 0 {
		sim.failf("cleanup: it has not followed %d activations", n)
	}
}

var bubbleOf = regexp.MustCompile(`synctest bubble \d+`)

// goroutines returns the other goroutines of this bubble whose stacks have one of the texts.
func goroutines(texts ...string) map[string]bool {
	buffer := make([]byte, 4<<20)
	buffer = buffer[:runtime.Stack(buffer, true)]
	stacks := strings.Split(string(buffer), "\n\n")
	own, found := bubbleOf.FindString(stacks[0]), map[string]bool{}
	for _, stack := range stacks[1:] {
		runsBubble := strings.Contains(stack, "testing/synctest.Test(")
		matches := slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(stack, text) })
		if bubbleOf.FindString(stack) != own || runsBubble || !matches {
			continue
		}
		frames := slices.DeleteFunc(strings.Split(stack, "\n"), func(text string) bool { return !strings.HasPrefix(text, "\t") })
		found[fmt.Sprint("goroutine at", frames[:min(len(frames), 4)])] = true
	}
	return found
}
