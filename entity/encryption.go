package entity

import (
	"errors"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/internal/entities/seal"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/wire"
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
	} else if h.sealer != nil {
		c.Clear = !mayEncrypt(h, m, call.Arg)
		c.Sealer, c.Names = h.sealer, append([]string{m.name}, namesOf(m.name, []version{h.versions.current})...)
		c.Digest = func() ([]byte, error) { return seal.Digest(m.argument, m.args, call.Arg) }
		c.Whole = func() (seal.Whole, error) { return seal.WholeOf(m.argument, m.args, call.Arg) }
		c.CanKeep = m.args.CanKeep()
	}
	if c.Sealer == nil {
		return nil
	}
	return c
}

// mayEncrypt is true while the codec cannot encode, so that the call fails instead of being stored without a
// fingerprint. An argument that cannot be decoded fails it anyway.
func mayEncrypt(h *host, m *method, arg []byte) bool {
	form, err := h.sealer.FormFor(m.argument, m.args, arg)
	return form != seal.Clear || errors.Is(err, wire.ErrUnencodable) || codecwait.Is(err)
}

// encryptionProbe returns nil for a built-in codec.
func encryptionProbe(t *definition, d *index.Definition) func() (bool, error) {
	sealer := seal.New(t.settings.Codec)
	if sealer == nil {
		return nil
	}
	return func() (bool, error) {
		return sealer.Encrypts(func() ([]byte, error) { return d.Codec.Append(nil, d.Value.New()) })
	}
}

// checkEncryption refuses a codec with which a durable type could not recognize a retry.
func checkEncryption(t *definition) error {
	if !t.durable || t.settings.Codec == nil {
		return nil
	}
	states, err := t.state.NewCodec("state", t.settings.Codec)
	if err != nil {
		return nil //nolint:nilerr // the type's model reports that
	}
	return seal.CheckCodec(t.settings.Codec, func() ([]byte, error) { return states.Append(nil, t.state.New()) })
}
