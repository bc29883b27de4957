// Package mark tells command speed when a benchmark's timed section starts and stops, so that it
// can measure the CPU time of all processes in between.
package mark

import (
	"flag"
	"fmt"
	"time"
)

var enabled = flag.Bool("marks", false, "print a line before and after each timed section")

// Start marks the start of a timed section.
func Start() {
	if *enabled {
		fmt.Println("start")
	}
}

// Stop marks its end, after the given number of operations. It then pauses, because processes that
// exit while their CPU times are read would be missed.
func Stop(operations int64) {
	if *enabled {
		fmt.Println("stop", operations)
		time.Sleep(300 * time.Millisecond)
	}
}
