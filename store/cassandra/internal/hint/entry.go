package hint

import (
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
)

// IsIndexClass reports whether a class has the entries of an index.
func IsIndexClass(name string) bool {
	return strings.HasPrefix(name, RecentClass) || strings.HasPrefix(name, LastingClass)
}

// JoinEntry returns text that sorts by the bytes of the key, and then by the entity.
func JoinEntry(key, entity string) string { return hex.EncodeToString([]byte(key)) + " " + entity }

// SplitEntry reverses [JoinEntry].
func SplitEntry(text string) (key, entity string, err error) {
	digits, entity, _ := strings.Cut(text, " ")
	decoded, err := hex.DecodeString(digits)
	return string(decoded), entity, cql.Unknown(err)
}

// A scan of an index must end within ScanWithin, or it could miss a key that has changed meanwhile.
const (
	forwardFor = 5 * time.Second                   // the least time for which a forwarding hint lasts
	ScanWithin = forwardFor - 500*time.Millisecond // allows for the servers' clocks
)

// A KeySpan is the lowest and the highest of the keys that an entity has in an index.
type KeySpan struct {
	First []byte `json:"first"`
	Last  []byte `json:"last"`
}

// SpanOf returns the span of some keys, or nil if there are none.
func SpanOf(keys []string) *KeySpan {
	if len(keys) == 0 {
		return nil
	}
	return &KeySpan{[]byte(slices.Min(keys)), []byte(slices.Max(keys))}
}

// Overlaps reports whether the span meets a range of keys, including both of its bounds.
func (s *KeySpan) Overlaps(from, to string) bool {
	return string(s.First) <= to && from <= string(s.Last)
}
