package repeats

import (
	"cmp"
	"errors"

	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/seal"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/wire"
)

// A Recognizer compares the keyed calls of one durable type.
type Recognizer struct {
	typ        *spec.Type
	components work.Components
	versions   *versions
	sealer     *seal.Sealer // nil for a built-in codec
}

// NewRecognizer stores the type's current version, in the background if necessary.
func NewRecognizer(n inbox.Node, t *spec.Type) *Recognizer {
	r := &Recognizer{t, n.Component, newVersions(n, t.Name, versionOf(t)), seal.New(t.Settings.Codec)}
	r.versions.publish()
	return r
}

// Variants implements engine.Command.Variants. It offers match the other forms that the call may
// have had.
func (r *Recognizer) Variants(call message.Message, match func(string, []byte) bool) error {
	m := r.typ.Method(call.Method)
	if m == nil {
		return r.versions.variants(call, nil, match)
	}
	matched := false
	note := func(name string, payload []byte) bool {
		matched = match(name, payload)
		return matched
	}
	err := r.versions.variants(call, m.Args.Fields(), note)
	if err != nil || matched || r.sealer == nil {
		return err
	}
	// The first attempt may have come before the type had its codec.
	plain, err := seal.Plain(m.Argument, m.Args, call.Arg)
	for _, p := range plain {
		call.Arg = p.Data
		err = cmp.Or(err, r.versions.variants(call, p.Fields, note))
	}
	return err
}

// Comparer returns what recognizes the repeat of an encrypted call, or nil if its bytes do. The
// state of a built-in type may have its own way, because the application's values are inside its
// arguments.
func (r *Recognizer) Comparer(state any, call *message.Message) persist.Comparer {
	m := r.typ.Method(call.Method)
	if m == nil {
		return nil
	}
	var c seal.Comparer
	if digester, ok := state.(seal.Digester); ok {
		c = digester.Comparer(r.components, r.typ.Name, m.Name, func() (any, error) { return spec.Decoder(m.Argument, m.Args)(message.Argument(call)) })
	} else if r.sealer != nil {
		c.Clear = !r.mayEncrypt(m, call.Arg)
		c.Sealer, c.Names = r.sealer, append([]string{m.Name}, namesOf(m.Name, []version{r.versions.current})...)
		c.Digest = func() ([]byte, error) { return seal.Digest(m.Argument, m.Args, call.Arg) }
		c.Whole = func() (seal.Whole, error) { return seal.WholeOf(m.Argument, m.Args, call.Arg) }
		c.CanKeep = m.Args.CanKeep()
	}
	if c.Sealer == nil {
		return nil
	}
	return c
}

// mayEncrypt reports whether the codec encrypts an argument. It is true while the codec cannot
// encode, so that the call fails instead of being stored without a fingerprint. An argument that
// cannot be decoded fails it anyway.
func (r *Recognizer) mayEncrypt(m *spec.Method, arg []byte) bool {
	form, err := r.sealer.FormFor(m.Argument, m.Args, arg)
	return form != seal.Clear || errors.Is(err, wire.ErrUnencodable) || codecwait.Is(err)
}
