//go:build acceptance

package compat

import (
	"fmt"
	"testing"
)

// The previous release continues from offsets that have only the newest times, and that began at the end of a history.
func TestAcceptanceAReadModelOutlastsARollback(t *testing.T) {
	t.Parallel()
	onSQL(t, func(t *testing.T, b backend) {
		s := b.newSite(t, "rollback")
		for i, version := range []string{current, previous, current} {
			s.run(version, fmt.Sprint("-read-model -generation ", i+1))
		}
	})
}
