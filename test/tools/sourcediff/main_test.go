package main

import (
	"fmt"
	"io"
	"maps"
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

// module writes a small module, in which changed replaces the declarations of some packages.
func module(t *testing.T, changed map[string]string) string {
	t.Helper()
	sources := map[string]string{"a": "type I interface{ M() }", "b": "func F[T any](T) {}", "internal/c": "func F() {}"}
	maps.Copy(sources, changed)
	files := fstest.MapFS{"go.mod": {Data: []byte("module example.com/m\ngo 1.26\n")}}
	for name, source := range sources {
		if source != "" {
			files[name+"/p.go"] = &fstest.MapFile{Data: []byte("package p\n" + source)}
		}
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestCompare(t *testing.T) {
	for _, c := range []struct{ pkg, source, want string }{
		{"a", "type I interface{ M() }; func New() {}", "<nil>"},
		{"internal/c", "func G() {}", "<nil>"},
		{"a", "type I interface{ M(); N() }", "I.N: added"},
		{"b", "func F[T any](T, int) {}", "F: changed"},
		{"b", "", "example.com/m/b: removed"},
		{"internal/c", "var V missing", "undefined: missing"},
	} {
		current := module(t, map[string]string{c.pkg: c.source})
		got := fmt.Sprint(compare(io.Discard, current, []string{current, module(t, nil)}))
		if !strings.Contains(got, c.want) {
			t.Errorf("with %q in package %s: got %s, want %s", c.source, c.pkg, got, c.want)
		}
	}
}
