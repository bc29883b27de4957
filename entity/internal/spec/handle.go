package spec

// A Handle hides a value of the runtime from the compiler of an application's packages. That
// compiler instantiates each generic type that it can reach through fields and method signatures,
// and it cannot look into a Handle. See entity/hidden.go.
//
// A value that is made often has its own Handle as a field, which points back at it. A pointer to
// that field then stands for the value without another allocation.
type Handle struct{ value any }

// Hide returns a handle of a value.
func Hide(value any) Handle { return Handle{value} }

// Reveal returns the value of a handle, or nil if h is nil.
func Reveal(h *Handle) any {
	if h == nil {
		return nil
	}
	return h.value
}
