//go:build !linux

package main

import "log"

func main() { log.Fatal("speed reads CPU times from /proc, so it needs Linux") }
