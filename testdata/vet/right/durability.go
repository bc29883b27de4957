package right

import "github.com/troupe-go/troupe/workflow"

func echo(_ workflow.Ctx, n int) (int, error) { return n, nil }

var (
	commonOptions = []workflow.Option{workflow.StrictReplay()}

	_ = workflow.New("strict", echo, workflow.Version(2), workflow.StrictReplay())
	_ = workflow.New("common", echo, commonOptions...)
)
