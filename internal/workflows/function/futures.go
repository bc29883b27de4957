package function

import (
	"github.com/troupe-go/troupe/internal/basics/callsite"
	"github.com/troupe-go/troupe/internal/workflows/scheduler"
)

// A FailedFuture is a branch of workflow.Go whose last step has failed or was cancelled.
type FailedFuture struct {
	Site           callsite.Stack // of the call of Go
	parent, Branch *scheduler.Branch
}

// Dropped reports whether the function has ignored the branch. Call it once the function has ended.
func (f *FailedFuture) Dropped() bool {
	b := f.Branch
	awaited := b.Got || b.Selected || b.Raced
	// A loop replaces the wait that has won its Select, and may end before it selects again.
	replacement := f.parent.Selects && !b.Last.Kind.HasEffect()
	// A parent that has just met an error has a reason to return early.
	return !awaited && !replacement && len(f.parent.LastFailed) == 0
}
