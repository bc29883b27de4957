package transport

import (
	"net"
)

// signal wakes the one goroutine that waits on a channel of capacity one; a
// second signal before it looks is the same signal. A nil channel is nobody.
func signal(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// closed tells whether a channel that is only ever closed is.
func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// hangUp closes a connection that has nothing more to say; an error of Close
// would change nothing for anybody.
func hangUp(conn net.Conn) { _ = conn.Close() }
