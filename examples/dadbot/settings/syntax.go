package settings

import (
	"regexp"
	"strings"
)

// syntaxCauses are typing and pasting mistakes that the YAML parser's messages do not name.
var syntaxCauses = []struct {
	line  *regexp.Regexp
	cause string
}{
	{regexp.MustCompile(`^ *\t\s*[^\s#]`), "this line is indented with a tab: YAML allows only spaces"},
	{regexp.MustCompile(`^ *(-|[\w-]+:)?\x{a0}`), "this line has a no-break space (U+00A0): use an ordinary space"},
	{regexp.MustCompile("^```"), "this line is a Markdown code fence: remove it"},
}

// syntaxCause looks for the cause of a syntax error on the line that the parser reported, or on an
// earlier one. Lines count from 1. The cause is empty if none is found.
func syntaxCause(text []byte, reported int) (line int, cause string) {
	// Dropping zero bytes makes the line breaks and indentation of UTF-16 read as ASCII.
	plain := strings.ReplaceAll(strings.TrimPrefix(string(text), "\ufeff"), "\x00", "")
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(plain), "\n")
	for i, content := range lines[:min(reported, len(lines))] {
		for _, c := range syntaxCauses {
			if c.line.MatchString(content) {
				return i + 1, c.cause
			}
		}
	}
	return 0, ""
}
