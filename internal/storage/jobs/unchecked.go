package jobs

import (
	"sync"

	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// firstChecks counts a node's jobs that look for problems and have not completed a pass, by [Job.Finds].
type firstChecks struct {
	mu      sync.Mutex
	pending map[string]int
}

type firstChecksKey struct{}

func firstChecksOf(n Node) *firstChecks {
	create := func() any { return &firstChecks{pending: map[string]int{}} }
	if host, ok := n.(interface{ Component(any, func() any) any }); ok {
		return host.Component(firstChecksKey{}, create).(*firstChecks)
	}
	return create().(*firstChecks)
}

// expect records that a job has yet to look for its problems. The result ends that, and can be repeated.
func (c *firstChecks) expect(subject string) (checked func()) {
	if subject == "" {
		return func() {}
	}
	c.add(subject, 1)
	return sync.OnceFunc(func() { c.add(subject, -1) })
}

func (c *firstChecks) add(subject string, jobs int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending[subject] += jobs
	if c.pending[subject] == 0 {
		delete(c.pending, subject)
	}
}

// Unchecked returns what a node has not looked for since its start, in alphabetical order. Until that is
// empty, a lack of problems says nothing about the node's health.
func Unchecked(n Node) []string {
	c := firstChecksOf(n)
	c.mu.Lock()
	defer c.mu.Unlock()
	return sorting.Keys(c.pending)
}
