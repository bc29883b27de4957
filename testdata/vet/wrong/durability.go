package wrong

import "github.com/troupe-go/troupe/workflow"

func echo(_ workflow.Ctx, n int) (int, error) { return n, nil }

var (
	_ = workflow.New("plain", echo)                          // want `add workflow.StrictReplay`
	_ = workflow.New("versioned", echo, workflow.Version(2)) // want `add workflow.StrictReplay`
)
