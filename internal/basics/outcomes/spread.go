package outcomes

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// This file finds the problems of work that is too rare for any one node to judge. Each node names its suspects. Those
// that several nodes share are then judged by the intervals of all nodes, with the same rules.

// maxSuspects bounds the series whose intervals a node sends for one overview.
const maxSuspects = 10

// A Suspect is work that has had a bad interval on one node.
type Suspect struct {
	Key
	At time.Time // of its latest bad outcome
}

// Suspects returns this node's suspects.
func (r *Record) Suspects() (found []Suspect) {
	now := time.Now()
	for _, s := range r.All() {
		s.mu.Lock()
		if slices.ContainsFunc(rules, func(r rule) bool { return r.examine(s.intervals, now).badIntervals > 0 }) {
			found = append(found, Suspect{s.Key, s.latestCause().At})
		}
		s.mu.Unlock()
	}
	return found
}

// Shared takes the suspects of all nodes, and returns the latest of those that at least two nodes have.
func Shared(all []Suspect) (keys []Key) {
	sorting.Stable(all, func(a, b Suspect) int { return b.At.Compare(a.At) })
	nodes := map[Key]int{}
	for _, s := range all {
		nodes[s.Key]++
		if nodes[s.Key] == 2 && len(keys) < maxSuspects {
			keys = append(keys, s.Key)
		}
	}
	return keys
}

// Recent is what the rules need of one node's series.
type Recent struct {
	Intervals []period
	Causes    [len(Names)]Cause
}

// Recent returns the series that this node has for some keys, by their labels.
func (r *Record) Recent(keys []Key) map[string]Recent {
	found := map[string]Recent{}
	for _, s := range r.All() {
		if slices.Contains(keys, s.Key) {
			s.mu.Lock()
			found[s.String()] = Recent{slices.Clone(s.intervals), s.causes}
			s.mu.Unlock()
		}
	}
	return found
}

// Judge returns the problem that some work would have if one node had done all of it.
func Judge(key Key, parts []Recent, now time.Time) (_ member.Wait, found bool) {
	whole := &Series{Key: key}
	var all []period
	for _, part := range parts {
		all = append(all, part.Intervals...)
		for o, cause := range part.Causes {
			if cause.At.After(whole.causes[o].At) {
				whole.causes[o] = cause
			}
		}
	}
	whole.intervals = merged(all, maxIntervals)
	return whole.problem(now)
}
