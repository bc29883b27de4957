package workflow_test

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

var (
	Exporter = entity.NewLimit("exporter", entity.PerKey(1), entity.Rate(100, time.Second))
	Export   = workflow.New("export", func(w workflow.Ctx, tenant string) (string, error) {
		return workflow.Step(w, "export", exportFiles, Exporter.For(tenant))
	})
	exporting sync.Mutex // stands for a service that refuses a second request at once
)

func exportFiles(context.Context) (string, error) {
	free := exporting.TryLock()
	if !free {
		return "refused", nil
	}
	defer exporting.Unlock()
	time.Sleep(20 * time.Millisecond)
	return "exported", nil
}

func Example_limit() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	check(Exporter.In(sandbox)) // on a node: Exporter.Join(node)
	exports, err := Export.In(sandbox)
	check(err)
	months := []string{"may", "june", "july"}
	for _, month := range months {
		check(exports.Start(ctx, month, "acme"))
	}
	for _, month := range months {
		fmt.Println(exports.Result(ctx, month))
	}
	// Output:
	// exported <nil>
	// exported <nil>
	// exported <nil>
}
