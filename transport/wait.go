package transport

import (
	"net"
)

// hangUp closes a connection that has nothing more to say; an error of Close
// would change nothing for anybody.
func hangUp(conn net.Conn) { _ = conn.Close() }
