package transport

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

func TestWinsockErrors(t *testing.T) {
	for _, tt := range []struct {
		name        string
		code        syscall.Errno
		broke, gone bool
	}{
		{"WSAECONNABORTED", 10053, true, false},
		{"WSAECONNRESET", 10054, true, false},
		{"WSAETIMEDOUT", 10060, false, false},
		{"WSAECONNREFUSED", 10061, true, true},
		{"WSAEHOSTUNREACH", 10065, false, false},
	} {
		err := &net.OpError{Op: "dial", Err: os.NewSyscallError("connectex", tt.code)}
		if got := peerlink.Broke(err); got != tt.broke {
			t.Errorf("Broke(%s) = %t; want %t", tt.name, got, tt.broke)
		}
		if got := errors.Is(gone(err, false), peerlink.ErrGone); got != tt.gone {
			t.Errorf("a probe that fails with %s is ErrGone: %t; want %t", tt.name, got, tt.gone)
		}
	}
}
