//go:build acceptance

package compat

import (
	"fmt"
	"testing"
)

// After the removal of a key, the counts in its map have versions, which each version must read.
func TestAcceptanceReplicatedCountsOutlastARollback(t *testing.T) {
	t.Parallel()
	s := onSQLite.newSite(t, "rollback")
	for i, version := range []string{current, previous, current} {
		s.run(version, fmt.Sprint("-counts -generation ", i+1))
	}
	onSQL(t, func(t *testing.T, b backend) { takeTurns(b.restore(t, "0.13.0/counts"), "-counts") })
}
