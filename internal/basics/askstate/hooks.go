package askstate

// Hooks are the functions that run at the end of an ask, in order. Two, as a sharded ask has, need no allocation.
type Hooks struct{ earlier, last func() }

// Add appends a function.
func (h *Hooks) Add(f func()) { h.earlier, h.last = after(h.earlier, h.last), f }

// Run calls the functions.
func (h Hooks) Run() {
	if h.earlier != nil {
		h.earlier()
	}
	if h.last != nil {
		h.last()
	}
}

// after returns a function that runs both. The first may be nil.
func after(first, then func()) func() {
	if first == nil {
		return then
	}
	return func() { first(); then() }
}
