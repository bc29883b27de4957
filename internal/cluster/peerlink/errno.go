package peerlink

import (
	"errors"
	"io"
	"syscall"
)

// Windows sockets fail with Winsock codes, which differ from the syscall.E* constants. No Unix
// error has these numbers, so they need no build constraint.
const (
	wsaConnAborted syscall.Errno = 10053
	wsaConnReset   syscall.Errno = 10054
	wsaConnRefused syscall.Errno = 10061
)

// ConnRefused reports whether a dial failed because nothing listens at the address.
func ConnRefused(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, wsaConnRefused)
}

// ConnReset reports whether the peer reset the connection.
func ConnReset(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, wsaConnReset)
}

// BrokenPipe reports whether a write failed because the peer had closed the connection.
func BrokenPipe(err error) bool {
	return errors.Is(err, syscall.EPIPE) || errors.Is(err, wsaConnAborted)
}

// Broke reports whether a [Handler].LinkDown error looks like a crash of the peer: connections
// closed, reset or refused without a closing message.
func Broke(err error) bool {
	if errors.Is(err, ErrRefused) {
		return false
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		ConnReset(err) || BrokenPipe(err) || ConnRefused(err)
}
