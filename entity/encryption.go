package entity

import (
	"github.com/troupe-go/troupe/internal/seal"
	"github.com/troupe-go/troupe/persist"
)

// comparerOf returns what recognizes the repeat of a keyed call, or nil if its bytes do.
func comparerOf(h *host, state any, call *Message) persist.Comparer {
	m := h.of.method(call.Method)
	if m == nil {
		return nil
	}
	var c seal.Comparer
	if digester, ok := state.(seal.Digester); ok {
		c = digester.Comparer(h.component, h.name, m.name, func() (any, error) { return decoder(m.argument, m.args)(call.argument()) })
	} else if h.sealer.Active() {
		c.Sealer, c.Names = h.sealer, append([]string{m.name}, namesOf(m.name, []version{h.versions.current})...)
		c.Digest = func() ([]byte, error) { return seal.Digest(m.argument, m.args, call.Arg) }
	}
	if c.Sealer == nil {
		return nil
	}
	return c
}
