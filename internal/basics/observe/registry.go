package observe

import "sync"

// A Registry lists what the parts of a node register for the rest of its life. The zero value is ready for
// concurrent use.
type Registry[T any] struct {
	mu  sync.Mutex
	all []T
}

// Add registers v.
func (r *Registry[T]) Add(v T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, v)
}

// Sources returns the entries in the order of their registration. The caller must not change the slice.
func (r *Registry[T]) Sources() []T {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.all
}
