//go:build !unix

package postgrestest

import (
	"fmt"
	"runtime"
	"syscall"
)

func attributes() (*syscall.SysProcAttr, error) {
	return nil, fmt.Errorf("%w: %s is not supported", ErrUnavailable, runtime.GOOS)
}

func grant(string, *syscall.SysProcAttr) error { return ErrUnavailable }
