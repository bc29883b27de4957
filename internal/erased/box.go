package erased

import "github.com/troupe-go/troupe/wire"

// A Box is the state type of every persist.Model that package entity declares, so that persist is
// compiled once for all of them. The zero Box holds the zero value.
type Box struct{ pointer any }

// Pointer returns a pointer to the value, whose type is t.
func (b *Box) Pointer(t Type) any {
	if b.pointer == nil {
		b.pointer = t.New()
	}
	return b.pointer
}

// A BoxCodec is the codec of such a model. It adds the type in the Box to the application's codec,
// which may be nil.
type BoxCodec struct {
	wire.Codec
	Content Type
}
