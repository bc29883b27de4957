//go:build acceptance

package compat

import (
	"fmt"
	"testing"
)

// Each version continues from the other's offsets, which have only the newest times, and began at the end of a history.
func TestAcceptanceAReadModelOutlastsARollback(t *testing.T) {
	t.Parallel()
	onSQL(t, func(t *testing.T, b backend) {
		s := b.newSite(t, "rollback")
		for i, version := range []string{current, previous, current} {
			s.run(version, fmt.Sprint("-read-model -generation ", i+1))
		}
		for _, name := range []string{"0.11.0/read-model", "0.12.0/read-model", "0.13.0/read-model"} {
			b.restore(t, name).run(current, "-read-model -generation 2")
		}
	})
}
