package overload

// A Heap describes the memory of the process.
type Heap struct {
	Live   uint64 // bytes after the last garbage collection
	Usable uint64 // the most that may be live
}

// Short reports whether entities should be passivated early.
func (h Heap) Short() bool { return h.Live >= h.Usable/4*3 }

// Matters reports whether a type with so many bytes is worth passivating when memory is short.
func (h Heap) Matters(bytes uint64) bool { return bytes > h.Usable/20 }

// ToPassivate takes the number and the estimated bytes of a type's entities, and returns how many should go. A small type
// is left alone: the application's own data may fill the heap, and reloading that type's entities would then free nothing.
func (h Heap) ToPassivate(entities int, bytes uint64) int {
	if !h.Short() || !h.Matters(bytes) {
		return 0
	}
	return (entities + 2) / 3
}

// ForMessages returns how many bytes of stored messages one type may hold in memory.
func (h Heap) ForMessages() int64 { return int64(min(h.Usable/16, 256<<20)) }
