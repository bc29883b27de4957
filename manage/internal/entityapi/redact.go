package entityapi

import (
	"encoding/json"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/persist"
)

const (
	hiddenKey = "[key]"
	keyStart  = 16 // bytes that identify a key that was cut short
	shortKey  = 4  // a shorter key is hidden only where it is a whole word
)

// reusedKey matches the key in the errors that earlier releases have stored. It may be that of an
// inner call, and may be cut short.
var reusedKey = regexp.MustCompile(`(` + regexp.QuoteMeta(persist.ErrKeyReused.Error()) + `: )"(?:[^"\\]|\\.?)*"?`)

// withoutKey hides a message's idempotency key in the text of its error: as it is, quoted as in Go
// or JSON, or escaped for a URL.
func withoutKey(text, key string) string {
	text = reusedKey.ReplaceAllString(text, "${1}"+hiddenKey)
	if key == "" {
		return text
	}
	inJSON, _ := json.Marshal(key) // a string always encodes
	for _, quoted := range []string{strconv.Quote(key), strconv.QuoteToASCII(key), string(inJSON)} {
		text = hide(text, quoted[1:len(quoted)-1])
	}
	stored := strings.ReplaceAll(strings.ToValidUTF8(key, "\uFFFD"), "\x00", "\uFFFD")
	for _, form := range []string{stored, url.QueryEscape(key), url.PathEscape(key)} {
		text = hide(text, form)
	}
	return text
}

// hide replaces each occurrence of secret, or of a long prefix of it.
func hide(text, secret string) string {
	var b strings.Builder
	done := 0
	for at := 0; at < len(text); {
		n := 0
		for n < len(secret) && at+n < len(text) && text[at+n] == secret[n] {
			n++
		}
		if n < min(len(secret), keyStart) || n < shortKey && (inWord(text, at-1) || inWord(text, at+n)) {
			at++
			continue
		}
		b.WriteString(text[done:at] + hiddenKey)
		at += n
		done = at
	}
	return b.String() + text[done:]
}

// inWord reports whether a text has an ASCII letter or a digit at an index, which may be out of
// range.
func inWord(text string, i int) bool {
	return i >= 0 && i < len(text) && ('a' <= text[i]|0x20 && text[i]|0x20 <= 'z' || '0' <= text[i] && text[i] <= '9')
}
