package cql

import (
	"encoding/json"
	"math"
	"time"
)

// Encode returns the JSON of a stored value. It panics if that fails, because only the store's own
// plain structs are encoded.
func Encode(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err) // only this package's plain structs are encoded
	}
	return text
}

// Decode reads the JSON of a stored value. It leaves v unchanged for a null column.
func Decode(text []byte, v any) error {
	if len(text) == 0 {
		return nil
	}
	return Unknown(json.Unmarshal(text, v))
}

// A Span is a range of positive numbers. The zero value is empty.
type Span struct {
	First int64 `json:"first"`
	Last  int64 `json:"last"`
}

// MaxTTL is half of the longest TTL that Cassandra accepts. A value that must last longer gets none.
const MaxTTL = 10 * 365 * 24 * time.Hour

// lastExpiry leaves a day for the difference between clocks.
var lastExpiry = time.Unix(math.MaxInt32, 0).Add(-24 * time.Hour)

// Seconds returns a TTL that lasts at least d. Cassandra counts from the start of the second.
func Seconds(d time.Duration) int { return secondsAt(d, time.Now()) }

// secondsAt returns 0, for no expiry, beyond the last time that Cassandra stores by default.
func secondsAt(d time.Duration, now time.Time) int {
	if d > MaxTTL || now.Add(d).After(lastExpiry) {
		return 0
	}
	return int((max(d, 0)+time.Second-1)/time.Second) + 1
}

// NotNull returns an empty slice for nil, because Cassandra stores a null value as a tombstone.
func NotNull(b []byte) []byte {
	if b == nil {
		return []byte{}
	}
	return b
}
