package arch

import (
	"slices"
	"testing"
)

func TestTheClientLinksOnlyAWebSocketLibrary(t *testing.T) {
	want := []string{"github.com/coder/websocket", module}
	if got := goList(t, `{{if not .Standard}}{{.Module.Path}}{{end}}`, module+"/client"); !slices.Equal(slices.Compact(got), want) {
		t.Errorf("package client links %v", got)
	}
}
