package store

import (
	"maps"
	"slices"
)

// BackUp copies the journal's writers and events, and returns a function that puts them back.
func BackUp(m *Memory) (restore func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	backup := m.journal
	backup.writers, backup.streams, backup.logs = maps.Clone(backup.writers), maps.Clone(backup.streams), maps.Clone(backup.logs)
	for id, s := range backup.streams {
		backup.streams[id] = &stream{s.head, s.snapshot, slices.Clone(s.events), maps.Clone(s.results)}
	}
	for shard, log := range backup.logs {
		backup.logs[shard] = shardLog{log.position, slices.Clone(log.events), slices.Clone(log.retained)}
	}
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.journal = backup
	}
}
