package marker

import (
	"fmt"
	"strconv"
	"time"
)

// A store may keep the result of an idempotency key for longer than its TTL, because a message still needs it. The
// engine then asks when the result was due to expire, and replaces it if the key is used again after that.

const (
	// KeyPrefix begins the key of a result that belongs to an idempotency key.
	KeyPrefix = "key:"
	// NoKey is the key of a load that only lists keys. No result has it, because store.EntityKey closes its quotes. It has
	// several kinds of character, so that a wrapper that encodes or escapes keys changes it too; see driver.KeyList.
	NoKey = KeyPrefix + `"No key/0`
	// ExpiryPrefix, before the key of a result, asks Results when that result's TTL has ended or will end. The answer's
	// data is an [Expiry], with the current time if the result is gone. A store that keeps traces gets the question
	// inside a [TraceKey].
	ExpiryPrefix = "expiry:"
	// RenewPrefix, before the key of a written result, has it replace the stored one. The prefix is not stored.
	// A store that keeps traces does not get it, and reads the latest result of a key instead.
	RenewPrefix = "renew:"

	// KeyGrace is the part of a result's TTL that follows the lifetime of its key. It lets a repeat that is sent at
	// the last moment reach the store before the result expires.
	KeyGrace = 30 * time.Second
)

// Expiry encodes a time in Unix microseconds. A store's wrapper may decode this answer as if it were a result of its own.
// If that reorders or substitutes bytes, the sign makes the answer unreadable instead of wrong.
func Expiry(at int64) []byte { return fmt.Appendf(nil, "%+d", at) }

// ParseExpiry is the inverse of [Expiry].
func ParseExpiry(data []byte) (at int64, ok bool) {
	at, err := strconv.ParseInt(string(data), 10, 64)
	return at, err == nil
}
