package projection

import (
	"errors"
	"fmt"
	"time"
)

// maxThrottle bounds the pause that a destination can ask for.
const maxThrottle = 5 * time.Minute

// Throttled returns an error with which a handler says that its destination asks for a pause, as with HTTP status 429.
// The worker waits for retryAfter and up to a quarter more, and then sends the same events again, perhaps with newer
// ones. Unlike other errors, it does not make the batches smaller or count as a failure. It may be wrapped.
//
// If retryAfter is not positive, it counts as one second. It is at most five minutes.
//
// Use it only if the destination can accept the whole batch later. If the destination limits events and not requests,
// have the handler wait between them.
func Throttled(retryAfter time.Duration) error {
	if retryAfter <= 0 {
		retryAfter = time.Second
	}
	return throttledError{min(retryAfter, maxThrottle)}
}

type throttledError struct{ pause time.Duration }

func (e throttledError) Error() string {
	return fmt.Sprint("the destination asks for a pause of ", e.pause)
}

// pauseOf reports whether err is from [Throttled], and returns its pause.
func pauseOf(err error) (time.Duration, bool) {
	e, ok := errors.AsType[throttledError](err)
	return e.pause, ok
}
