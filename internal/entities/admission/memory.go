package admission

import (
	"log/slog"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/headroom"
	"github.com/troupe-go/troupe/internal/basics/overload"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
)

const (
	// entityOverhead is about what an entity takes besides its state.
	entityOverhead = 1 << 10
	// A small entity counts as smallEntity bytes, because an exact count would need more memory than its state.
	smallEntity = 2 << 10
	// LargeState is the encoded size from which an entity needs a [Footprint].
	LargeState = 1536
	// checkEvery is how many bytes a node's entities may grow between two looks at the heap.
	checkEvery = 4 << 20
	// stopTime lets passivated entities end, so that a garbage collection frees them.
	stopTime = 5 * time.Millisecond
)

// A Node is a *troupe.Node or a sandbox.
type Node interface{ Log() *slog.Logger }

// A Footprint is one entity's share of its type's [Memory]. Only that entity uses it. The zero value counts nothing.
type Footprint struct {
	// Report, if set, gets each new estimate; see shard.Type.StartSized.
	Report  func(bytes int64)
	encoded uint32
	counted uint32 // its part of Memory.excess; never 0 again once the entity has been large
}

// InUse reports whether the entity must keep its footprint.
func (f *Footprint) InUse() bool { return f.Report != nil || f.counted > 0 }

// Encoded returns the last size that was given to [Memory.Resize].
func (f *Footprint) Encoded() int { return int(f.encoded) }

// Memory estimates what the entities of a durable type hold. In-memory types never use it, so their entities stay.
type Memory struct {
	of       *Controller
	reliever *reliever
	watched  sync.Once
	region   extension.Region // set before the reliever knows the type
	excess   atomic.Int64     // the bytes of the large entities beyond smallEntity
}

type relieverKey struct{}

func (m *Memory) init(n Node, c *Controller) {
	m.of, m.reliever = c, &reliever{warnings: drops.NewLog(n.Log())}
	if node, ok := n.(interface{ Component(any, func() any) any }); ok {
		m.reliever = node.Component(relieverKey{}, func() any { return m.reliever }).(*reliever)
	}
}

// Started counts a new entity.
func (m *Memory) Started(a Actor) {
	m.watched.Do(func() {
		m.region = CellOf(a).Region()
		if m.region != nil {
			m.reliever.types.Store(m, nil)
		}
	})
	m.reliever.grown(smallEntity)
}

// Resize takes the encoded size of an entity's state. The entity holds about twice that, encoded and decoded.
func (m *Memory) Resize(a Actor, f *Footprint, encoded int) {
	encoded = min(max(encoded, 1), math.MaxInt32/2)
	if encoded == f.Encoded() {
		return
	}
	before, bytes := estimate(f.Encoded()), estimate(encoded)
	f.encoded = uint32(encoded)
	if f.Report != nil {
		f.Report(bytes)
	}
	m.reliever.grown(bytes - before)
	if f.counted == 0 && encoded < LargeState {
		return
	}
	if f.counted == 0 {
		actorhook.Finally(a, func() { m.excess.Add(-int64(f.counted)) })
	}
	excess := max(bytes-smallEntity, 1)
	m.excess.Add(excess - int64(f.counted))
	f.counted = uint32(excess)
}

func estimate(encoded int) int64 {
	if encoded == 0 {
		return 0
	}
	return entityOverhead + 2*int64(encoded)
}

func (m *Memory) bytes() uint64 { return uint64(m.region.Active()*smallEntity + m.excess.Load()) }

// relieve passivates idle entities if memory is short. It spares those with timers or connections, which would be lost.
func (m *Memory) relieve(heap overload.Heap) (passivated, wanted int) {
	wanted = heap.ToPassivate(int(m.region.Active()), m.bytes())
	if wanted == 0 {
		return 0, 0
	}
	for id, cell := range m.region.LeastRecentlyUsed {
		if m.of.connected(id) {
			continue
		}
		stopped := cell.PassivateIf(func() bool { return true })
		if stopped {
			passivated++
		}
		if passivated == wanted {
			break
		}
	}
	m.of.meter.Passivated.Add(uint64(passivated))
	return passivated, wanted
}

// A reliever watches the heap for all durable types of a node.
type reliever struct {
	warnings *drops.Log
	types    syncmap.Map // a set of *Memory
	growth   atomic.Int64
	running  atomic.Bool
	timer    *time.Timer // of the next check; running guards it
	judged   uint64      // the last garbage collection whose result was acted on; running guards it
}

func (r *reliever) grown(bytes int64) {
	if bytes <= 0 {
		return
	}
	total := r.growth.Add(bytes)
	if total%checkEvery < bytes {
		go r.check()
	}
}

// check goes on until memory is no longer short, or passivation no longer helps.
func (r *reliever) check() {
	busy := r.running.Swap(true)
	if busy {
		return
	}
	defer r.running.Store(false)
	defer r.keepWatching()
	for {
		heap, collections := headroom.Heap()
		if !heap.Short() || collections == r.judged {
			return
		}
		r.judged = collections
		helped := r.relieveAll(heap)
		if !helped {
			return
		}
		time.Sleep(stopTime)
		runtime.GC() // the collector would otherwise plan its next cycle for the old heap, which may not fit the container
	}
}

// keepWatching checks again soon if a type is large, because the application may fill the heap while no entity grows.
func (r *reliever) keepWatching() {
	if r.timer != nil {
		r.timer.Stop()
	}
	heap, _ := headroom.Heap()
	for m := range r.types.Range {
		if heap.Matters(m.(*Memory).bytes()) {
			r.timer = time.AfterFunc(time.Second, r.check)
			return
		}
	}
}

func (r *reliever) relieveAll(heap overload.Heap) (helped bool) {
	for key := range r.types.Range {
		m := key.(*Memory)
		passivated, wanted := m.relieve(heap)
		if passivated > 0 {
			r.warnings.Warn("memory is short, so idle entities were passivated early", m.of.typ, slog.String("type", m.of.typ), slog.Int("entities", passivated))
		}
		helped = helped || passivated > wanted/4
	}
	return helped
}
