package report

import (
	"time"

	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/shard"
)

// A slowScanner finds the entities that have been busy with one message for too long. A scan visits
// every entity, so it runs in the background, and for at most 2 % of the time. It belongs to the
// reporter's actor.
type slowScanner struct {
	running chan slowScan
	last    slowScan
}

type slowScan struct {
	byType  map[string][]adminjson.SlowEntity
	expires time.Time
}

// latest returns a new result if one is due and ready soon, and otherwise the previous one.
func (s *slowScanner) latest(regions []shard.Region) map[string][]adminjson.SlowEntity {
	if time.Now().Before(s.last.expires) {
		return s.last.byType
	}
	if s.running == nil {
		done := make(chan slowScan, 1)
		s.running = done
		go func() { done <- scanSlow(regions) }()
	}
	select {
	case s.last = <-s.running:
		s.running = nil
	case <-time.After(50 * time.Millisecond):
	}
	return s.last.byType
}

func scanSlow(regions []shard.Region) slowScan {
	began, byType := time.Now(), map[string][]adminjson.SlowEntity{}
	for _, r := range regions {
		slowest, _ := r.Slow(shardhook.SlowAfter())
		for _, e := range slowest {
			byType[r.TypeName()] = append(byType[r.TypeName()], adminjson.SlowEntity(e))
		}
	}
	return slowScan{byType, began.Add(50 * time.Since(began))}
}
