package observe

import "sync"

// Hints recognizes Troupe's own messages whose loss loses no data, such as a wake-up. A leaving node
// counts those that it drops, but does not warn of them.
type Hints struct {
	mu     sync.Mutex
	byType map[string][]func(any) bool
}

// Declare adds a function that recognizes hints among the messages of an entity type.
func (h *Hints) Declare(typ string, isHint func(message any) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byType == nil {
		h.byType = map[string][]func(any) bool{}
	}
	h.byType[typ] = append(h.byType[typ], isHint)
}

// Match reports whether a message to an entity of the type is a hint.
func (h *Hints) Match(typ string, message any) bool {
	h.mu.Lock()
	declared := h.byType[typ]
	h.mu.Unlock()
	for _, isHint := range declared {
		if isHint(message) {
			return true
		}
	}
	return false
}
