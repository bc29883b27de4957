//go:build !unix

package main

import "os/exec"

func runInGroup(cmd *exec.Cmd) error { return cmd.Run() }
