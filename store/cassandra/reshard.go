package cassandra

import "github.com/troupe-go/troupe/store"

var _ store.FeedLocator = (*Store)(nil)

// FeedOf implements [store.FeedLocator]. An entity keeps its first feed.
func (j journal) FeedOf(r store.Ring, entity string) string {
	return j.entities.cache.get(j.entities.partition(r, entity)).mail.Feed
}
