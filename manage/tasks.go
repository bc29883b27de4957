package manage

import (
	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
)

func tasksOf(n *troupe.Node) (all []adminjson.TaskOverview) {
	for _, s := range observe.Of(n).Tasks.Read() {
		all = append(all, adminjson.TaskOverview{
			Name: s.Name, Parallel: s.Parallel, Running: s.Running, Queued: s.Queued, Failing: s.Failing, Attempts: s.Attempts, GaveUp: s.GaveUp,
			Oldest: adminjson.TaskAttempt(s.Oldest), Failure: adminjson.TaskAttempt(s.Failure), Limited: s.Limited,
		})
	}
	return all
}
