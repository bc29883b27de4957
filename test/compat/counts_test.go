//go:build acceptance

package compat

import (
	"fmt"
	"testing"
)

// After the removal of a key, the counts in its map have versions, which the previous release does not know.
func TestAcceptanceReplicatedCountsOutlastARollback(t *testing.T) {
	t.Parallel()
	s := onSQLite.newSite(t, "rollback")
	for i, version := range []string{current, previous, current} {
		s.run(version, fmt.Sprint("-counts -generation ", i+1))
	}
}
