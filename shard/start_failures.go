package shard

import (
	"fmt"
	"slices"
	"time"
)

// startFailures are a shard's latest errors from Start, one for each entity, for [Region.Why].
type startFailures []startFailure

type startFailure struct {
	id  string
	at  time.Time
	err error
}

const maxStartFailures = 8

func (f *startFailures) record(id string, err error) {
	others := slices.DeleteFunc(*f, func(old startFailure) bool { return old.id == id })
	*f = append(others[max(0, len(others)+1-maxStartFailures):], startFailure{id, time.Now(), err})
}

// failedToStart reports whether an entity is backing off, or is among the shard's latest failures.
func (m *monitor) failedToStart(s *slot, id string) bool {
	s.mu.Lock()
	failed := s.host != nil && slices.ContainsFunc(s.host.failures, func(f startFailure) bool { return f.id == id })
	s.mu.Unlock()
	return failed || m.r.backoffs.hold(id)
}

func (f *startFailures) describe() (text string) {
	for _, one := range *f {
		text += fmt.Sprintf("; failed %v ago: %.500q", time.Since(one.at).Round(time.Second), one.err)
	}
	return text
}
