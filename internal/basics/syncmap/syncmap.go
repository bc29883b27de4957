// Package syncmap hides sync.Map from the compiler, which would otherwise compile its generic
// implementation in every package that reaches a field of that type; see "Generic code is a thin
// shell" in docs/design/foundations.md.
package syncmap

import (
	"sync"
	"sync/atomic"
)

// A Map is a [sync.Map]. The zero value is empty and ready for concurrent use.
type Map struct {
	_      [0]sync.Mutex // lets go vet report a copy
	hidden atomic.Value  // a *sync.Map, from the first use
}

// open is no method, and its callers are not inlined, because importers would then reach sync.Map.
func open(m *Map) *sync.Map {
	if m.hidden.Load() == nil {
		m.hidden.CompareAndSwap(nil, new(sync.Map))
	}
	return m.hidden.Load().(*sync.Map)
}

// Load is [sync.Map.Load].
//
//go:noinline
func (m *Map) Load(key any) (value any, ok bool) { return open(m).Load(key) }

// Store is [sync.Map.Store].
//
//go:noinline
func (m *Map) Store(key, value any) { open(m).Store(key, value) }

// LoadOrStore is [sync.Map.LoadOrStore].
//
//go:noinline
func (m *Map) LoadOrStore(key, value any) (any, bool) { return open(m).LoadOrStore(key, value) }

// LoadAndDelete is [sync.Map.LoadAndDelete].
//
//go:noinline
func (m *Map) LoadAndDelete(key any) (any, bool) { return open(m).LoadAndDelete(key) }

// Delete is [sync.Map.Delete].
//
//go:noinline
func (m *Map) Delete(key any) { open(m).Delete(key) }

// CompareAndDelete is [sync.Map.CompareAndDelete].
//
//go:noinline
func (m *Map) CompareAndDelete(key, old any) bool { return open(m).CompareAndDelete(key, old) }

// Range is [sync.Map.Range].
//
//go:noinline
func (m *Map) Range(yield func(key, value any) bool) { open(m).Range(yield) }

// Swap is [sync.Map.Swap].
//
//go:noinline
func (m *Map) Swap(key, value any) (any, bool) { return open(m).Swap(key, value) }
