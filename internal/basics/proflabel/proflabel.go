// Package proflabel identifies a goroutine, and those that it starts, by the address of its profiler
// labels. That pointer is the only value that a new goroutine inherits.
//
// Package pprof cannot read the address, but the runtime has promised to keep the two functions that
// this package links to (go.dev/issue/67401).
package proflabel

import (
	"context"
	"reflect"
	"runtime/pprof"
	"sync"
	"unsafe"
)

// Current returns the address of the goroutine's labels, or nil if it has none.
//
//go:linkname Current runtime/pprof.runtime_getProfLabel
func Current() unsafe.Pointer

// Set gives the goroutine the labels at an address that [Current] has returned.
//
//go:linkname Set runtime/pprof.runtime_setProfLabel
func Set(unsafe.Pointer)

// Renew moves the goroutine's labels to a new address, and returns it. Profiles show the same labels
// as before.
func Renew() unsafe.Pointer {
	labels := reflect.New(labelsType())
	if earlier := Current(); earlier != nil {
		labels.Elem().Set(reflect.NewAt(labelsType(), earlier).Elem()) // labels are immutable, so a shallow copy suffices
	}
	Set(labels.UnsafePointer())
	return labels.UnsafePointer()
}

// Detach keeps a shared goroutine from being taken for the one that happened to start it.
func Detach() {
	if Current() != nil {
		Renew()
	}
}

// labelsType returns the unexported type in which package pprof keeps labels.
var labelsType = sync.OnceValue(func() reflect.Type {
	parent := &keyRecorder{Context: context.Background()}
	ctx := pprof.WithLabels(parent, pprof.Labels())
	return reflect.TypeOf(ctx.Value(parent.key)).Elem()
})

// A keyRecorder is a context that remembers the last key that it was asked for.
type keyRecorder struct {
	context.Context
	key any
}

func (r *keyRecorder) Value(key any) any {
	r.key = key
	return nil
}
