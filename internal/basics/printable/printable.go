// Package printable prepares entity IDs, which often come from a program's users, for errors, logs
// and other text.
package printable

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	whole = 128 // bytes of the longest ID that is shown in full
	start = 64  // bytes shown of a longer one
)

// ID returns a short, printable ID unchanged, and any other as [Quote] does.
func ID(id string) string {
	if len(id) <= whole && utf8.ValidString(id) && !strings.ContainsFunc(id, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return id
	}
	return Quote(id)
}

// Quote returns id as a Go string literal. Of a long ID it gives the start and the length.
func Quote(id string) string {
	if len(id) <= whole {
		return strconv.Quote(id)
	}
	n := start
	for n > start-utf8.UTFMax && !utf8.RuneStart(id[n]) {
		n--
	}
	return fmt.Sprintf("%q... (%d bytes)", id[:n], len(id))
}

// Text returns the first 500 characters of a message, such as a database's error, with a space for
// each one that is not printable.
func Text(message string) string { return Line(fmt.Sprintf("%.500s", message)) }

// Line returns text with a space for each character that is not printable.
func Line(text string) string {
	return strings.Map(func(r rune) rune {
		if !strconv.IsPrint(r) {
			return ' '
		}
		return r
	}, text)
}

// List joins up to limit names, and says how many more there are.
func List(names []string, limit int) string {
	if len(names) <= limit {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
}
