package marker

import "fmt"

// A store that expires results by the clock can keep a trace of each, for the messages that wait longer. A trace
// identifies the command, and lacks its reply.

// TracePrefix begins a key that [TraceKey] has returned.
const TracePrefix = "trace:"

// TraceKey returns the key with which Results finds the trace of a result that had not expired at a time, in Unix
// microseconds. A store that keeps traces returns a result with this key, whose data is empty if there is no trace.
func TraceKey(at int64, resultKey string) string {
	return fmt.Sprintf("%s%d:%s", TracePrefix, at, resultKey)
}

// The trace of a reply is this range of its stored form: the command's hash, and a byte that is 1 for an error.
const (
	TraceFrom = 4
	TraceTo   = 21
)
