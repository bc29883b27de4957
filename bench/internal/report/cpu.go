package report

import (
	"bytes"
	"os"
	"runtime"
)

// CPUName returns the processor's model on Linux, and its architecture elsewhere.
func CPUName() string {
	text, _ := os.ReadFile("/proc/cpuinfo") // other systems have no such file
	for line := range bytes.Lines(text) {
		key, name, _ := bytes.Cut(line, []byte(":"))
		if string(bytes.TrimSpace(key)) == "model name" {
			return string(bytes.TrimSpace(name))
		}
	}
	return runtime.GOARCH
}
