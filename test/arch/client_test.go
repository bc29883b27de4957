package arch

import (
	"slices"
	"testing"
)

func TestTheClientLinksOnlyTheStandardLibrary(t *testing.T) {
	want := []string{module + "/client"}
	if got := goList(t, `{{if not .Standard}}{{.ImportPath}}{{end}}`, want...); !slices.Equal(got, want) {
		t.Errorf("package client links %v", got)
	}
}
