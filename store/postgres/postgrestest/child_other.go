//go:build unix && !linux

package postgrestest

import "syscall"

// childAttributes leaves the server in the test's process group, so that an interrupt stops both.
func childAttributes() *syscall.SysProcAttr { return new(syscall.SysProcAttr) }
