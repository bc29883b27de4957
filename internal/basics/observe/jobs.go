package observe

import (
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/syncmap"
)

// Jobs measures the background jobs of a node.
type Jobs struct {
	CallOnly bool // the node only calls; it is set before any job runs
	meters   syncmap.Map
}

// A JobMeter counts the queries of one job, for all types.
type JobMeter struct{ Queries, Failures, Rows, Nanoseconds atomic.Int64 }

// Meter returns the measurements of a job.
func (j *Jobs) Meter(name string) *JobMeter {
	m, _ := j.meters.LoadOrStore(name, new(JobMeter))
	return m.(*JobMeter)
}

// All yields each job that has run.
func (j *Jobs) All(yield func(name string, m *JobMeter) bool) {
	j.meters.Range(func(name, m any) bool { return yield(name.(string), m.(*JobMeter)) })
}

// Add counts one query.
func (m *JobMeter) Add(rows int, took time.Duration, err error) {
	m.Queries.Add(1)
	m.Rows.Add(int64(rows))
	m.Nanoseconds.Add(int64(took))
	if err != nil {
		m.Failures.Add(1)
	}
}
