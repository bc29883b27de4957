package manage

import (
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
)

// TaskOverview describes one kind of task on one node.
type TaskOverview struct {
	Name     string            `json:"name"`
	Parallel int               `json:"parallel"`
	Running  int               `json:"running"`
	Queued   int               `json:"queued"`                              // waiting for a slot
	Failing  int               `json:"failing"`                             // waiting for a retry
	Attempts map[string]uint64 `json:"attempts"`                            // ended, by result: succeeded, failed, cancelled or interrupted
	GaveUp   uint64            `json:"gaveUp"`                              // tasks whose result is a failure
	Oldest   TaskAttempt       `json:"oldest,omitzero"`                     // of the running attempts
	Failure  TaskAttempt       `json:"failure,omitzero"`                    // the latest of a failing task
	Limited  int               `json:"limited,omitempty" cbor:",omitempty"` // waiting for the permit of a limit
}

// TaskAttempt is a running or failed attempt.
type TaskAttempt struct {
	Task   string    `json:"task"`
	Caller string    `json:"caller"` // type/ID
	Number int       `json:"number"`
	Since  time.Time `json:"since"` // its start, or the first failure that this node saw
	Error  string    `json:"error,omitempty"`
}

func tasksOf(n *troupe.Node) (all []TaskOverview) {
	for _, s := range observe.Of(n).Tasks.Read() {
		all = append(all, TaskOverview{s.Name, s.Parallel, s.Running, s.Queued, s.Failing, s.Attempts, s.GaveUp, TaskAttempt(s.Oldest), TaskAttempt(s.Failure), s.Limited})
	}
	return all
}
