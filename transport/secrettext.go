package transport

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/troupe-go/troupe/internal/textfile"
)

// A savedSecret is a secret in two forms. Nodes up to 0.3.0 do not decode a secret, so they prove
// the second form, with its byte order mark, encoding and line endings.
type savedSecret struct{ text, bytes Secret }

var paddedBreak = regexp.MustCompile(`[ \t]*\n[ \t]*`)

// decodeSecret keeps the bytes as the text if only they have a valid length.
func decodeSecret(bytes Secret, data string) savedSecret {
	decoded := textfile.Decode([]byte(data))
	if utf8.ValidString(decoded) {
		decoded = paddedBreak.ReplaceAllString(decoded, "\n")
	}
	text := Secret(strings.TrimSpace(decoded))
	if decoded == data || text.problem() != "" && bytes.problem() == "" {
		text = bytes
	}
	return savedSecret{text, bytes}
}

// trimSecret decodes a secret of a file, and removes the white space around it.
func trimSecret(data string) savedSecret { return decodeSecret(Secret(strings.TrimSpace(data)), data) }

func textsOf(saved []savedSecret) (texts []Secret) {
	for _, s := range saved {
		texts = append(texts, s.text)
	}
	return texts
}

// formsOf lists what a node proves and accepts. The texts come first, so that current nodes link at
// the first attempt. Secrets of a file are also tried with a mark, which a released node's copy may have.
func formsOf(saved []savedSecret, ofFile bool) []Secret {
	forms := textsOf(saved)
	add := func(form Secret) {
		if !slices.Contains(forms, form) {
			forms = append(forms, form)
		}
	}
	for _, s := range saved {
		add(s.bytes)
	}
	for _, s := range saved {
		if ofFile && utf8.ValidString(string(s.text)) {
			add(textfile.Mark + s.text)
		}
	}
	return forms
}

// keepBytes gives each plain secret the bytes that it had before its file was saved again.
func keepBytes(read, before []savedSecret) []savedSecret {
	read = slices.Clone(read)
	for i, s := range read {
		if at := slices.Index(textsOf(before), s.text); at >= 0 && s.bytes == s.text {
			read[i] = before[at]
		}
	}
	return read
}
