package headroom

import (
	"math"
	"os"
	"runtime/metrics"
	"sync"

	"github.com/troupe-go/troupe/internal/basics/overload"
)

var containerLimit = sync.OnceValue(func() uint64 { return cgroupLimit(os.DirFS("/")) })

// Heap returns the state of the process's memory, and the number of garbage collections so far.
func Heap() (_ overload.Heap, collections uint64) {
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/gomemlimit:bytes"}, {Name: "/gc/gogc:percent"}, {Name: "/gc/cycles/total:gc-cycles"}}
	metrics.Read(s)
	usable := usableHeap(s[1].Value.Uint64(), containerLimit(), s[2].Value.Uint64())
	return overload.Heap{Live: s[0].Value.Uint64(), Usable: usable}, s[3].Value.Uint64()
}

// usableHeap returns the largest live heap that fits. The collector keeps to GOMEMLIMIT, but knows nothing of the
// container's limit. That must also hold the garbage that GOGC allows, and a tenth for memory outside the heap.
func usableHeap(goLimit, container, gogc uint64) uint64 {
	if collectorIsOff := gogc > math.MaxInt32; goLimit <= container || collectorIsOff {
		return min(goLimit, container)
	}
	return container / (100 + gogc) * 90
}
