package entity

import (
	"time"

	"github.com/troupe-go/troupe/internal/entities/work"
)

// Forever, given to [RetryFor], removes the limit.
const Forever = work.Forever

// RetryFor sets how long after its first attempt a task is still retried. The default is 24 h, or no
// limit if [Attempts] is given.
//
// For a durable type, in place of Attempts, it has a failing message retried until it has been due for that long, also
// after a panic. The entity's later messages and its reminders wait, so they keep their order over a bad release.
// Only an [Error], or a crash of the process, makes a dead letter sooner.
func RetryFor(d time.Duration) Option { return func(o *settings) { o.Retry.RetryFor = d } }

// Backoff sets the delay after a task's failed attempt. It doubles from first up to longest, less a
// random part of up to a fifth. The default is from 1 s to 1 min.
func Backoff(first, longest time.Duration) Option {
	return func(o *settings) { o.Retry.First, o.Retry.Longest = first, longest }
}

// Timeout sets how long one attempt of a task may run. The default is 10 min.
func Timeout(d time.Duration) Option { return func(o *settings) { o.Retry.Timeout = d } }

// Parallel sets how many tasks of a kind may run at once on each node. The default is 100.
func Parallel(n int) Option { return func(o *settings) { o.Parallel = n } }

// Interruptible lets a cancellation, a lost race or its run's deadline end the context and the retries
// of a workflow's step. It is not an option of tasks, which [Ctx.CancelTask] always interrupts.
func Interruptible() Option { return func(o *settings) { o.Retry.Interruptible = true } }

// Uninterruptible undoes [Interruptible] for one step of a workflow that has made that its default.
func Uninterruptible() Option { return func(o *settings) { o.Retry.Interruptible = false } }
