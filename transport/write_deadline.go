package transport

import (
	"net"
	"time"
)

// A boundedConn is a connection whose writes have a deadline. Moving a deadline changes one of the
// runtime's timers, so a busy connection keeps one that is only slightly too early.
type boundedConn struct {
	conn     net.Conn
	slack    time.Duration // how much too early the deadline may be
	deadline time.Time     // the one that conn has
}

func newBoundedConn(conn net.Conn, timeout time.Duration) *boundedConn {
	return &boundedConn{conn: conn, slack: timeout / 1000}
}

// write fails unless it has ended by the deadline.
func (c *boundedConn) write(b []byte, deadline time.Time) (int, error) {
	early := deadline.Sub(c.deadline)
	if isCloseEnough := 0 <= early && early <= c.slack; !isCloseEnough {
		if err := c.conn.SetWriteDeadline(deadline); err != nil {
			return 0, err
		}
		c.deadline = deadline
	}
	return c.conn.Write(b)
}
