// Package headroom makes the garbage collector run less often in a small heap.
//
// A busy node with a few megabytes of live data otherwise collects dozens of times a second, and scans the stack
// of every caller each time.
package headroom

import (
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/metrics"
	"strconv"
	"strings"
	"sync"
)

const (
	size       = 32 << 20
	leastLimit = 256 << 20
)

// ballast is never touched, so it needs no physical memory. The collector counts it as live, and therefore lets
// that much more garbage gather between two cycles.
var ballast = sync.OnceValue(func() []byte {
	if !current().allow() {
		return nil
	}
	return make([]byte, size)
})

// Reserve gives the process 32 MiB of headroom, once. It does nothing if GOGC is set, or if the Go runtime or the
// process's cgroup has a memory limit under 256 MiB.
func Reserve() { ballast() }

type settings struct {
	tuned bool   // the operator or the program has chosen GOGC
	limit uint64 // the lowest, in bytes
}

func (s settings) allow() bool { return !s.tuned && s.limit >= leastLimit }

func current() settings {
	samples := []metrics.Sample{{Name: "/gc/gogc:percent"}, {Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(samples)
	return settings{
		tuned: os.Getenv("GOGC") != "" || samples[0].Value.Uint64() != 100,
		limit: min(samples[1].Value.Uint64(), cgroupLimit(os.DirFS("/"))),
	}
}

// cgroupLimit returns the lowest memory limit of the process's cgroup and its ancestors, at the usual mount points.
func cgroupLimit(root fs.FS) uint64 {
	limit := uint64(math.MaxUint64)
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // only Linux has it
	if len(groups) == 0 {                              // a container may hide /proc, and still has its limit at the root
		groups = []byte("0::/\n1:memory:/")
	}
	for line := range strings.Lines(string(groups)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		switch controller, group, _ := strings.Cut(rest, ":"); controller {
		case "":
			limit = min(limit, lowest(root, "sys/fs/cgroup", group, "memory.max"))
		case "memory":
			limit = min(limit, lowest(root, "sys/fs/cgroup/memory", group, "memory.limit_in_bytes"))
		}
	}
	return limit
}

// lowest returns the least number in a file of a group and of its ancestors.
func lowest(root fs.FS, mount, group, file string) uint64 {
	limit := uint64(math.MaxUint64)
	for group = path.Join("/", group); ; group = path.Dir(group) {
		text, _ := fs.ReadFile(root, path.Join(mount, group, file)) // a container sees its own group as the root
		bytes, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
		if err == nil {
			limit = min(limit, bytes)
		}
		if group == "/" {
			return limit
		}
	}
}
