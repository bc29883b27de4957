package workflow

import (
	"maps"
	"slices"
)

// The limits of the signals that a run has not taken.
const (
	maxSignals     = 1000     // of one kind, for a sender that waits for an answer
	maxSignalBytes = 32 << 20 // of one kind; all kinds together may have twice that
)

// signalQueues holds the signals that a run has not taken.
type signalQueues struct {
	kinds        map[string]signalQueue
	count, bytes int
}

type signalQueue struct {
	entries []*signalled // oldest first
	bytes   int
}

func (s *signalQueues) add(e *signalled) {
	if s.kinds == nil {
		s.kinds = map[string]signalQueue{}
	}
	q := s.kinds[e.Name]
	i, _ := slices.BinarySearchFunc(q.entries, e, byOrder)
	s.kinds[e.Name] = signalQueue{slices.Insert(q.entries, i, e), q.bytes + e.size}
	s.count++
	s.bytes += e.size
}

// remove does nothing if the signal is not there.
func (s *signalQueues) remove(e *signalled) {
	q := s.kinds[e.Name]
	i := slices.Index(q.entries, e)
	if i < 0 {
		return
	}
	copy(q.entries[1:], q.entries[:i]) // it is nearly always the first
	q.entries[0] = nil
	s.kinds[e.Name] = signalQueue{q.entries[1:], q.bytes - e.size}
	s.count--
	s.bytes -= e.size
}

// oldest returns the oldest signal of a kind if it arrived by due, which may be 0, and otherwise nil.
func (s *signalQueues) oldest(name string, due int64) *signalled {
	if q := s.kinds[name].entries; len(q) > 0 && (due == 0 || q[0].At <= due) {
		return q[0]
	}
	return nil
}

func (s *signalQueues) hasRoom(name string) bool {
	return s.kinds[name].bytes < maxSignalBytes && s.bytes < 2*maxSignalBytes
}

// all returns them in the order of their arrival.
func (s *signalQueues) all() (entries []*signalled) {
	for q := range maps.Values(s.kinds) {
		entries = append(entries, q.entries...)
	}
	slices.SortFunc(entries, byOrder)
	return entries
}
