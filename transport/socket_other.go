//go:build !linux || race || msan || asan

package transport

import "net"

// sockets leaves connections as they are. Only Linux has a faster way, and the race detector and
// the sanitizers must see every read and write.
type sockets struct{}

func (*sockets) wrap(conn net.Conn) net.Conn { return conn }
