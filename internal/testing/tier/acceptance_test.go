//go:build acceptance

package tier

import "testing"

func TestAcceptanceTagEnablesAllButLongTests(t *testing.T) {
	t.Setenv(Variable, "")
	for _, g := range Groups {
		if got := Enabled(g); got != (g != Long) {
			t.Errorf("%s is enabled: %t", g, got)
		}
	}
}
