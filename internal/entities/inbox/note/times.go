package note

import (
	"fmt"
	"strings"
)

// Times are the original times of a message with an idempotency key; see inbox.KeyTimes. They are
// kept in its metadata, because the retry of a dead letter resets its own times and its [Note].
type Times struct{ Sent, Due, SendersExpiry int64 }

// Metadata is a URL-encoded query, and the times are its last pair. Every release skips a pair that
// contains a semicolon, so interceptors do not see it. Their own semicolons are escaped.
const (
	timesPrefix = "&key;"
	timesFormat = "%x;%x;%x"
)

// WithTimes returns metadata with t in place of any times that it had.
func WithTimes(metadata string, t Times) string {
	others, _, _ := strings.Cut(metadata, timesPrefix)
	return others + fmt.Sprintf(timesPrefix+timesFormat, t.Sent, t.Due, t.SendersExpiry)
}

// ParseTimes returns the times in metadata. Messages of releases before 0.9.0 have none.
func ParseTimes(metadata string) (_ Times, found bool) {
	_, encoded, found := strings.Cut(metadata, timesPrefix)
	if !found {
		return Times{}, false
	}
	var t Times
	if _, err := fmt.Sscanf(encoded, timesFormat, &t.Sent, &t.Due, &t.SendersExpiry); err != nil {
		return Times{}, false
	}
	return t, true
}
