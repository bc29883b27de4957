package headroom

import (
	"io/fs"
	"math"
	"os"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/overload"
)

var container = limitCache{root: os.DirFS("/")}

// A limitCache follows the cgroup's limit, which can change while the process runs.
type limitCache struct {
	root fs.FS

	mu    sync.Mutex
	read  time.Time
	bytes uint64
}

func (c *limitCache) limit(now time.Time) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.read).Abs() >= time.Second {
		c.read, c.bytes = now, cgroupLimit(c.root)
	}
	return c.bytes
}

// Heap returns the state of the process's memory, and the number of garbage collections so far.
func Heap() (_ overload.Heap, collections uint64) {
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/gomemlimit:bytes"}, {Name: "/gc/gogc:percent"}, {Name: "/gc/cycles/total:gc-cycles"}}
	metrics.Read(s)
	usable := usableHeap(s[1].Value.Uint64(), container.limit(time.Now()), s[2].Value.Uint64())
	return overload.Heap{Live: s[0].Value.Uint64(), Usable: usable}, s[3].Value.Uint64()
}

// usableHeap returns the largest live heap that fits. The collector keeps to GOMEMLIMIT, but knows nothing of the
// container's limit. That must also hold the garbage that GOGC allows, and a tenth for memory outside the heap.
func usableHeap(goLimit, container, gogc uint64) uint64 {
	inPages := goLimit - goLimit%uint64(os.Getpagesize()) // Linux rounds a container's limit down in this way
	if collectorIsOff := gogc > math.MaxInt32; goLimit <= container || inPages == container || collectorIsOff {
		return min(goLimit, container)
	}
	return container / (100 + gogc) * 90
}
