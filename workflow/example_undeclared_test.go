package workflow_test

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

// A program renames a workflow while one of its runs sleeps.
func Example_undeclared() {
	ctx, db := context.Background(), store.NewMemory()
	deploy := func(name string) (*troupe.Node, *workflow.Runs[int, int]) {
		node, err := troupe.Start(ctx, troupe.Config{Store: db, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			panic(err)
		}
		runs, err := workflow.New(name, func(w workflow.Ctx, _ int) (int, error) {
			return 0, workflow.Sleep(w, "trial", 24*time.Hour)
		}).Join(node)
		if err != nil {
			panic(err)
		}
		return node, runs
	}
	node, runs := deploy("signup")
	if err := runs.Start(ctx, "ann", 0); err != nil {
		panic(err)
	}
	if err := node.Leave(ctx); err != nil {
		panic(err)
	}

	node, _ = deploy("onboarding")
	defer node.Kill()
	for range 300 {
		time.Sleep(100 * time.Millisecond)
		for _, wait := range node.Why().Waits {
			if wait.What == workflow.WaitUndeclared {
				fmt.Println(wait.Why)
				return
			}
		}
	}
	// Output: no member declares workflow "signup", which has 1 unfinished run; the first is "ann"
}
