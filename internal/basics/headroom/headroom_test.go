package headroom

import (
	"math"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/fstest"
	"time"
)

// Each case is a process, because the runtime reads its variables at the start.
func TestReserve(t *testing.T) {
	if want := os.Getenv("HEADROOM_WANT"); want != "" {
		checkReserve(t, want == "yes" && cgroupLimit(os.DirFS("/")) >= leastLimit)
		return
	}
	for variable, want := range map[string]string{
		"GOGC=": "yes", "GOMEMLIMIT=400MiB": "yes", "GOMEMLIMIT=256MiB": "yes", "GOMEMLIMIT=off": "yes",
		"GOGC=100": "no", "GOGC=50": "no", "GOGC=off": "no", "GOMEMLIMIT=255MiB": "no",
		"HEADROOM_SET=percent": "no", "HEADROOM_SET=limit": "no",
	} {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestReserve$")
		child.Env = append(os.Environ(), "GOGC=", "GOMEMLIMIT=", variable, "HEADROOM_WANT="+want)
		if out, err := child.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", variable, err, out)
		}
	}
}

func checkReserve(t *testing.T, want bool) {
	switch os.Getenv("HEADROOM_SET") {
	case "percent":
		debug.SetGCPercent(30)
	case "limit":
		debug.SetMemoryLimit(100 << 20)
	}
	Reserve()
	Reserve()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	if copies := m.HeapAlloc / size; copies > 1 || want != (copies == 1) {
		t.Errorf("the live heap has %d bytes; headroom wanted: %v", m.HeapAlloc, want)
	}
}

func TestCgroupLimit(t *testing.T) {
	for name, c := range map[string]struct {
		groups string
		files  map[string]string
		want   uint64
	}{
		"no cgroups":       {"", nil, math.MaxUint64},
		"no limit":         {"0::/\n", map[string]string{"memory.max": "max\n"}, math.MaxUint64},
		"masked /proc":     {"", map[string]string{"memory.max": "128\n"}, 128},
		"container":        {"0::/\n", map[string]string{"memory.max": "128\n"}, 128},
		"parent's limit":   {"0::/a/b:c\n", map[string]string{"a/b:c/memory.max": "900\n", "a/memory.max": "64\n"}, 64},
		"version 1":        {"5:cpu:/x\n4:memory:/docker/1\n0::/\n", map[string]string{"memory/memory.limit_in_bytes": "96\n"}, 96},
		"hidden parent":    {"4:memory:/ecs/1\n", map[string]string{"memory/memory.limit_in_bytes": "9223372036854771712\n", "memory/memory.stat": "rss 5\nhierarchical_memory_limit 512\n"}, 512},
		"throttled":        {"0::/a\n", map[string]string{"a/memory.max": "900\n", "a/memory.high": "700\n"}, 700},
		"shared hierarchy": {"4:cpu,memory:/\n", map[string]string{"memory/memory.limit_in_bytes": "96\n"}, 96},
		"nonsense":         {"\nx\n0::../..\n", map[string]string{"memory.max": "-1"}, math.MaxUint64},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.groups)}}
		for file, text := range c.files {
			root["sys/fs/cgroup/"+file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := cgroupLimit(root); got != c.want {
			t.Errorf("%s: limit %d, want %d", name, got, c.want)
		}
	}
}

func TestAChangedLimitIsFollowed(t *testing.T) {
	file := &fstest.MapFile{Data: []byte("900\n")}
	c, now := limitCache{root: fstest.MapFS{"sys/fs/cgroup/memory.max": file}}, time.Now()
	before := c.limit(now)
	file.Data = []byte("300\n")
	if after := c.limit(now.Add(time.Second)); before != 900 || after != 300 {
		t.Errorf("the limit is %d and then %d, want 900 and 300", before, after)
	}
}
