package transport

import (
	"errors"
	"syscall"
)

// Windows sockets fail with Winsock codes, which differ from the syscall.E* constants. No Unix
// error has these numbers, so they need no build constraint.
const (
	wsaConnAborted syscall.Errno = 10053
	wsaConnReset   syscall.Errno = 10054
	wsaConnRefused syscall.Errno = 10061
)

// connRefused reports whether a dial failed because nothing listens at the address.
func connRefused(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, wsaConnRefused)
}

// connReset reports whether the peer reset the connection.
func connReset(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, wsaConnReset)
}

// brokenPipe reports whether a write failed because the peer had closed the connection.
func brokenPipe(err error) bool {
	return errors.Is(err, syscall.EPIPE) || errors.Is(err, wsaConnAborted)
}
