package inboxstate

// Two special values for the time at which an inbox must be read. driver.MessagePage.Next uses the same.
const (
	Never  int64 = 0 // no message is known to be left
	AtOnce int64 = 1 // it precedes every real time
)

// Earliest returns the earlier of two times, either of which may be [Never].
func Earliest(a, b int64) int64 {
	if a == Never || b == Never {
		return max(a, b)
	}
	return min(a, b)
}
