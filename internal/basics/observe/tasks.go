package observe

import (
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// WaitRunning is documented in package entity.
const WaitRunning member.WaitKind = "running"

// FlowGroup is the group of the WaitRunning entries for the deliveries of package flow.
const FlowGroup = "flow"

// WaitHanging is the kind of the wait for attempts that have stopped finishing.
const WaitHanging member.WaitKind = "hanging"

// WaitLimit is documented in package entity.
const WaitLimit member.WaitKind = "limit"

// TaskStats describes one kind of task on one node, or under the name workflow.NAME the steps of a
// workflow.
type TaskStats struct {
	Name     string
	Parallel int
	Running  int
	Queued   int // waiting for a slot
	Limited  int // waiting for a permit
	// Overflows counts the work that found no room in the queue for permits, and was left to a later scan.
	Overflows uint64
	Failing   int // waiting for a retry
	// Attempts counts the ended attempts by their result: succeeded, failed, cancelled or interrupted.
	Attempts map[string]uint64
	GaveUp   uint64 // tasks whose result is a failure
	Oldest   TaskAttempt
	Failure  TaskAttempt // the latest of a failing task
}

// A TaskAttempt is a running or failed attempt.
type TaskAttempt struct {
	Task   string
	Caller string // type/ID
	Number int
	Since  time.Time // its start, or the first failure that this node saw
	Error  string
}

// A TaskSource describes one kind of task. Its methods must not block.
type TaskSource interface {
	Stats() TaskStats
	// WaitsOf returns the failing tasks of one entity, given as type/ID.
	WaitsOf(caller string) []member.Wait
}

// Tasks lists the kinds of task that have joined a node.
type Tasks struct{ Registry[TaskSource] }

// Read returns the kinds by name.
func (t *Tasks) Read() (all []TaskStats) {
	for _, source := range t.Sources() {
		all = append(all, source.Stats())
	}
	sorting.Func(all, func(a, b TaskStats) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// CannotStore is in the text of the entry of /why for tasks or steps whose commits fail.
const CannotStore = "cannot store their progress"
