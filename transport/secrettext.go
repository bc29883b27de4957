package transport

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/troupe-go/troupe/internal/basics/textfile"
)

var paddedBreak = regexp.MustCompile(`[ \t]*\n[ \t]*`)

// decodeSecret keeps the bytes as the text if only they have a valid length.
func decodeSecret(bytes Secret, data string) Secret {
	decoded := textfile.Decode([]byte(data))
	if utf8.ValidString(decoded) {
		decoded = paddedBreak.ReplaceAllString(decoded, "\n")
	}
	text := Secret(strings.TrimSpace(decoded))
	if decoded == data || text.problem() != "" && bytes.problem() == "" {
		text = bytes
	}
	return text
}

// trimSecret decodes a secret of a file, and removes the white space around it.
func trimSecret(data string) Secret { return decodeSecret(Secret(strings.TrimSpace(data)), data) }
