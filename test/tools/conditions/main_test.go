package main

import (
	"fmt"
	"testing"
)

func TestHidingLines(t *testing.T) {
	for statement, want := range map[string]bool{
		"if x > 0 {}":                                       false,
		"if err := f(); err != nil {}":                      false,
		"if v, ok := m[k]; ok {}":                           false,
		"if c.err = f(); c.err != nil {}":                   false,
		"if a, b := f(), g(); a != b {}":                    false,
		"switch n, err := f(); { case err != nil: }":        false,
		"switch v := f(); v.(type) {}":                      false,
		"if c.err, c.failed = err, again; len(rest) > 0 {}": true,
		"if a, b = 1, 2; a > 0 {}":                          true,
		"if cancel(); err != nil {}":                        true,
		"if n++; n > 3 {}":                                  true,
		"if a {} else if x = 1; b {}":                       true,
		"switch mu.Lock(); { case a: }":                     true,
	} {
		lines, err := hidingLines("f.go", "package p; func f() { "+statement+" }")
		if got := len(lines) > 0; got != want || err != nil {
			t.Errorf("%s: reported %v, %v; want %v", statement, got, err, want)
		}
	}
}

func TestAddedLines(t *testing.T) {
	const diff = "--- a.go\n+++ a.go\n@@ -1 +1 @@\n-x\n+y\n@@ -7,0 +8,2 @@ func f() {\n+a\n+b\n--- b.go\n+++ /dev/null\n@@ -1 +0,0 @@\n-x\n"
	if got, want := fmt.Sprint(addedLines(diff)), "map[a.go:map[1:true 8:true 9:true]]"; got != want {
		t.Errorf("addedLines = %s, want %s", got, want)
	}
}
