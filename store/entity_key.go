package store

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/troupe-go/troupe/internal/storage/storebase"
	"github.com/troupe-go/troupe/store/driver"
)

// EntityKey returns the journal's key for any ID. Ordinary text is unchanged. An ID that is empty,
// starts with a quote or is not valid text is quoted as in Go; from 512 bytes it ends in a hash.
func EntityKey(id string) string {
	if id == "" || !utf8.ValidString(id) || strings.Contains(id, "\x00") || id[0] == '"' {
		id = strconv.QuoteToASCII(id)
	}
	return driver.Key(id, storebase.EntityKeySize)
}
