package cassandra

import (
	"context"
	"slices"
	"sync"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
)

// appends combines the concurrent appends of one process to an inbox or a feed. The zero value is ready for use.
type appends[R any] struct {
	turns cql.Turns

	mu      sync.Mutex
	callers map[partition][]*appendCall[R]
}

type appendCall[R any] struct {
	groups []group

	// The partition's turn guards these.
	done   bool
	result R
}

// do waits for the partition's turn, and passes the groups to write together with those of waiting callers, who
// then share its result. If it fails, they try in their own turns.
func (a *appends[R]) do(ctx context.Context, p partition, groups []group, write func([]group) (R, error)) (none R, _ error) {
	own := &appendCall[R]{groups: groups}
	a.add(p, own)
	defer a.remove(p, own)
	release, err := a.turns.Take(ctx, p.Partition)
	if err != nil {
		return none, err
	}
	defer release()
	if own.done {
		return own.result, nil
	}
	own.done = true // also if it fails
	calls, groups := own.combine(a.list(p))
	result, err := write(groups)
	if err != nil {
		return none, err
	}
	for _, c := range calls {
		c.done, c.result = true, result
	}
	return result, nil
}

// combine adds the calls that fit into c's transaction. A group that several are relaying is included once.
func (c *appendCall[R]) combine(others []*appendCall[R]) (calls []*appendCall[R], groups []group) {
	calls, groups = append(calls, c), slices.Clone(c.groups)
	bytes := cql.Sum(groups, group.size)
	for _, other := range others {
		size := cql.Sum(other.groups, group.size)
		if other.done || len(groups)+len(other.groups) > appendGroups || bytes+size > appendBytes {
			continue
		}
		calls, bytes = append(calls, other), bytes+size
		for _, g := range other.groups {
			if !slices.ContainsFunc(groups, func(has group) bool { return has.token == g.token }) {
				groups = append(groups, g)
			}
		}
	}
	return calls, groups
}

func (a *appends[R]) add(p partition, c *appendCall[R]) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.callers == nil {
		a.callers = map[partition][]*appendCall[R]{}
	}
	a.callers[p] = append(a.callers[p], c)
}

func (a *appends[R]) list(p partition) []*appendCall[R] {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.callers[p])
}

func (a *appends[R]) remove(p partition, c *appendCall[R]) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.callers[p] = slices.DeleteFunc(a.callers[p], func(other *appendCall[R]) bool { return other == c })
	if len(a.callers[p]) == 0 {
		delete(a.callers, p)
	}
}
