package cassandra

import "github.com/troupe-go/troupe/store/driver"

var _ driver.FeedLocator = (*Store)(nil)

// FeedOf implements [driver.FeedLocator]. An entity keeps its first feed.
func (j journal) FeedOf(r driver.TypeID, entity string) string {
	return j.entities.cache.Get(j.entities.partition(r, entity)).mail.Feed
}
