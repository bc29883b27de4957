package cassandra

import (
	"context"
	"strings"

	"github.com/troupe-go/troupe/store/driver"
)

// Abandon implements [driver.Journal]. Each entity recognizes a repeated write by itself.
func (journal) Abandon(_ context.Context, b driver.Batch) (applied bool, err error) {
	return false, b.Check()
}

// writerGroup is the part of a writer's name that it shares with those that may repeat its writes.
func writerGroup(writer string) string {
	group, _, _ := strings.Cut(writer, "/")
	return group
}
