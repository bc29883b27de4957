package runentity

import (
	"sync"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/entities/work"
)

// This file decides which methods a node calls directly. A direct call that breaks a rule is undone and runs again
// as a request, so a method must first show in requests that it keeps the rules.

const (
	fitAnswers    = 3       // in a row, before a method's first direct call
	maxFitAnswers = 1 << 16 // see standing.after
	// forgiveAfter is the number of good direct calls that ends a longer trial. Each outage lengthens it, so a node that
	// runs for months would otherwise end up with requests only.
	forgiveAfter = 10_000
)

// A standing is what a node has learned about one method.
type standing struct {
	streak int  // of fit answers
	needed int  // 0 for fitAnswers
	barred bool // until the node restarts, which it does with new code
}

func (s standing) qualifies() bool { return !s.barred && s.streak >= max(s.needed, fitAnswers) }

// after takes one run of the method. repeated means that a direct call has had no effect, so the method runs again.
// The next trial is then longer, or a method that misbehaves now and then would keep running twice.
func (s standing) after(f work.Fitness, repeated bool) standing {
	needed := max(s.needed, fitAnswers)
	switch {
	case f == work.Unfit:
		s.barred = true
	case repeated && s.qualifies():
		s.streak, s.needed = 0, min(8*needed, maxFitAnswers)
	case f == work.Fit && s.streak == needed+forgiveAfter:
		s.streak, s.needed = fitAnswers, 0
	case f == work.Fit:
		s.streak++
	default:
		s.streak = 0
	}
	return s
}

// Standings has the standing of each method that a node's runs have called.
type Standings struct {
	// Override, if a test has set it, decides for each call in place of the method's standing.
	Override atomic.Pointer[func() bool]

	mu       sync.Mutex
	byMethod map[[2]string]standing
}

type standingsKey struct{}

// StandingsOf returns those of a node.
func StandingsOf(all work.Components) *Standings {
	return all(standingsKey{}, func() any { return &Standings{byMethod: map[[2]string]standing{}} }).(*Standings)
}

func (all *Standings) qualifies(typ, method string) bool {
	if override := all.Override.Load(); override != nil {
		return (*override)()
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.byMethod[[2]string{typ, method}].qualifies()
}

func (all *Standings) note(typ, method string, f work.Fitness, repeated bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	k := [2]string{typ, method}
	all.byMethod[k] = all.byMethod[k].after(f, repeated)
}
