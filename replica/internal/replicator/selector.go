package replicator

import (
	"maps"
	"math"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/cluster/lattice"
)

// A selector decides which peers get which deltas. Each round serves a slice of the peers.
type selector struct {
	maxOps int // a delta of this many operations is replaced by the full state
	turn   int
	logs   map[string]*deltaLog
	served map[member.ID]int // a peer has the batches made before this turn
}

func newSelector(maxOps int) selector {
	return selector{maxOps: maxOps, logs: map[string]*deltaLog{}, served: map[member.ID]int{}}
}

// A deltaLog has the updates of one key that some peer has not been sent.
type deltaLog struct {
	typ     *lattice.Type
	version uint64
	batches []batch
}

// A batch holds the updates from through to. An empty delta stands for the full state.
type batch struct {
	key      string
	turn     int
	from, to uint64
	delta    lattice.Delta
}

// sliceSize returns how many of n peers to serve per round, to reach all in about divisor rounds.
func sliceSize(n, divisor int) int { return min(max(n/divisor+1, 2), n, 10) }

func (s *selector) join(a, b batch) batch {
	joined := batch{key: a.key, turn: a.turn, from: a.from, to: b.to}
	if a.delta.Len() > 0 && b.delta.Len() > 0 {
		if d := a.delta.Join(b.delta); d.Len() < s.maxOps || d.Len() == 1 {
			joined.delta = d
		}
	}
	return joined
}

func (s *selector) add(key string, t *lattice.Type, d lattice.Delta) {
	l := s.logs[key]
	if l == nil || l.typ != t {
		l = &deltaLog{typ: t}
		s.logs[key] = l
	}
	l.version++
	b := batch{key, s.turn, l.version, l.version, d}
	if last := len(l.batches) - 1; last >= 0 && l.batches[last].turn == s.turn {
		l.batches[last] = s.join(l.batches[last], b)
		return
	}
	l.batches = append(l.batches, b)
}

// collect calls send for those of the next size targets that lack something.
func (s *selector) collect(targets []member.ID, size int, send func(member.ID, []batch)) {
	keys := sorting.Keys(s.logs)
	for i := range min(size, len(targets)) {
		to := targets[(s.turn+i)%len(targets)]
		due, served := make([]batch, 0, len(keys)), s.served[to]
		s.served[to] = s.turn + size
		for _, key := range keys {
			l := s.logs[key]
			first := slices.IndexFunc(l.batches, func(b batch) bool { return b.turn >= served })
			if first < 0 {
				continue
			}
			b := l.batches[first]
			for _, next := range l.batches[first+1:] {
				b = s.join(b, next)
			}
			due = append(due, b)
		}
		if len(due) > 0 {
			send(to, due)
		}
	}
	s.turn += size
}

// cleanup drops the batches that all targets have been sent.
func (s *selector) cleanup(targets []member.ID) {
	least := math.MaxInt
	for _, to := range targets {
		least = min(least, s.served[to])
	}
	if len(s.served) > len(targets) {
		maps.DeleteFunc(s.served, func(id member.ID, _ int) bool { return !slices.Contains(targets, id) })
	}
	for _, l := range s.logs { // any order: the logs are independent
		l.batches = slices.DeleteFunc(l.batches, func(b batch) bool { return b.turn < least })
	}
}

// forgetIdle releases the memory of keys without batches.
func (s *selector) forgetIdle() {
	maps.DeleteFunc(s.logs, func(_ string, l *deltaLog) bool { return len(l.batches) == 0 })
	if len(s.logs) == 0 {
		s.logs = map[string]*deltaLog{}
	}
}
