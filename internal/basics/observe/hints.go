package observe

import (
	"github.com/troupe-go/troupe/internal/basics/syncmap"
)

// Hints recognizes Troupe's own messages whose loss loses no data, such as a wake-up. A leaving node
// counts those that it drops, but does not warn of them.
type Hints struct{ byType syncmap.Map }

// Declare sets the function that recognizes the hints among the messages of an entity type.
func (h *Hints) Declare(typ string, isHint func(message any) bool) { h.byType.Store(typ, isHint) }

// Match reports whether a message to an entity of the type is a hint.
func (h *Hints) Match(typ string, message any) bool {
	isHint, ok := h.byType.Load(typ)
	return ok && isHint.(func(any) bool)(message)
}
