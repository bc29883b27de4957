//go:build !linux

package main

import (
	"fmt"
	"os"
)

func main() {
	fmt.Fprintln(os.Stderr, "speed reads CPU times from /proc, so it needs Linux")
	os.Exit(1)
}
