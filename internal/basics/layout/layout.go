// Package layout reads fields of users' messages without paying for reflection on each message.
package layout

import (
	"reflect"
	"sync/atomic"
	"unsafe"

	"github.com/troupe-go/troupe/internal/basics/syncmap"
)

// A Cache holds one T for each Go type. The zero value is ready for concurrent use.
type Cache[T any] struct {
	recent [256]atomic.Pointer[entry[T]] // indexed by a hash of the type's address
	all    syncmap.Map                   // reflect.Type to *entry[T]
}

type entry[T any] struct {
	typ   unsafe.Pointer
	value T
}

// Get returns the value for t, calling build if there is none yet.
func (c *Cache[T]) Get(t reflect.Type, build func(reflect.Type) T) *T {
	address := (*[2]unsafe.Pointer)(unsafe.Pointer(&t))[1]
	slot := &c.recent[uint32(uintptr(address))*2654435761>>24]
	if e := slot.Load(); e != nil && e.typ == address {
		return &e.value
	}
	found, ok := c.all.Load(t)
	if !ok {
		found, _ = c.all.LoadOrStore(t, &entry[T]{address, build(t)})
	}
	e := found.(*entry[T])
	slot.CompareAndSwap(nil, e)
	return &e.value
}

// Data returns the address of the value in v. If v holds a pointer, it returns that pointer. The
// result is meaningless for other values that consist of a single pointer, such as a map.
func Data(v any) unsafe.Pointer { return (*[2]unsafe.Pointer)(unsafe.Pointer(&v))[1] }
