package engine

import (
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/storage/optional"
)

const (
	waitFeed member.WaitKind = "feed"
	// feedFailureShownFor covers two of the store's scans. Any node's scan may publish the events, so this node cannot tell when
	// that has happened.
	feedFailureShownFor = 2 * time.Minute
)

// subscribeToFeeds lets the store publish events after their commits.
func subscribeToFeeds(j *Journal) {
	if j.optional.DeferredFeeds == nil {
		return
	}
	failures := &feedFailures{log: j.log, typ: j.ring.Type}
	j.observed.Reporters.Add(failures.waits)
	j.watchers.deferred = j.optional.DeferredFeeds
	j.watchers.deferred.Subscribe(j.ring, optional.FeedSubscriber{
		Lifetime: j.ctx, Published: j.watchers.published, Failed: failures.add,
	})
}

// feedFailures reports the acknowledged commits of a type that the store has recently failed to publish. No caller learns of
// such a failure, and a projection's lag does not include those events.
type feedFailures struct {
	log *slog.Logger
	typ string

	mu          sync.Mutex
	first, last time.Time
	commits     int   // since first
	cause       error // at last
}

func (f *feedFailures) add(feed string, commits int, cause error) {
	f.log.Warn("events could not be copied for projections; a background scan will retry",
		slog.String("feed", feed), slog.Int("commits", commits), slog.Any("error", cause))
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.last) > feedFailureShownFor {
		f.first, f.commits = time.Now(), 0
	}
	f.last, f.commits, f.cause = time.Now(), f.commits+commits, cause
}

func (f *feedFailures) waits() []member.Wait {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.last) > feedFailureShownFor {
		return nil
	}
	return []member.Wait{{
		What: waitFeed, About: member.About{Type: f.typ}, Since: f.first, Act: "check the database; a background scan copies the events",
		Why: fmt.Sprintf("the events of %d commits of type %q reach projections late: %s", f.commits, f.typ, printable.Text(f.cause.Error())),
	}}
}
