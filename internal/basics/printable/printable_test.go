package printable

import (
	"strings"
	"testing"
)

func TestID(t *testing.T) {
	for id, want := range map[string]string{
		"Zoë 😀/7":                      "Zoë 😀/7",
		"a\nb\x1b[2J":                  `"a\nb\x1b[2J"`,
		"Zo\xeb":                       `"Zo\xeb"`,
		"a\u202eb":                     `"a\u202eb"`,
		strings.Repeat("x", 128):       strings.Repeat("x", 128),
		strings.Repeat("日", 1000):      `"` + strings.Repeat("日", 21) + `"... (3000 bytes)`,
		strings.Repeat("\x80", 70_000): `"` + strings.Repeat(`\x80`, 60) + `"... (70000 bytes)`,
	} {
		if got := ID(id); got != want {
			t.Errorf("ID(%.40q) = %s, want %s", id, got, want)
		}
	}
}
