package owner

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/member"
)

// A Message is what the parts of different nodes say to each other.
type Message interface{ kind() byte }

// The messages.
type (
	// Hello says that the sender has the singleton, and asks who owns it.
	Hello struct{ Agree string }
	// Here says who owns it: Term.Node.
	Here struct{ Term Term }
	// Claim asks for the grant to start, each time anew until it is answered. Last says
	// that nothing else is missing: whoever has the instance need not end it before.
	Claim struct {
		Term  Term
		Last  bool
		Agree string
	}
	// Granted says that the sender has no instance and makes no claim. Top is the
	// highest number it knows.
	Granted struct {
		Claim Term
		Top   uint64
	}
	// Close asks to send nothing more in a tenure, and for a mark behind the rest.
	Close struct{ Term Term }
)

const (
	kindHello byte = iota + 1
	kindHere
	kindClaim
	kindGranted
	kindClose
)

func (Hello) kind() byte   { return kindHello }
func (Here) kind() byte    { return kindHere }
func (Claim) kind() byte   { return kindClaim }
func (Granted) kind() byte { return kindGranted }
func (Close) kind() byte   { return kindClose }

// ErrMessage: what arrived is not what this version says.
var ErrMessage = errors.New("singleton: control message not understood")

// Append encodes m behind dst.
func Append(dst []byte, m Message) []byte {
	dst = append(dst, m.kind())
	switch m := m.(type) {
	case Hello:
		dst = fields.AppendShortText(dst, m.Agree)
	case Here:
		dst = AppendTerm(dst, m.Term)
	case Claim:
		dst = fields.AppendShortText(fields.AppendBool(AppendTerm(dst, m.Term), m.Last), m.Agree)
	case Granted:
		dst = binary.BigEndian.AppendUint64(AppendTerm(dst, m.Claim), m.Top)
	case Close:
		dst = AppendTerm(dst, m.Term)
	}
	return dst
}

// Decode is the inverse of [Append]. What a newer version may have added behind is
// left out.
func Decode(b []byte) (Message, error) {
	if len(b) == 0 {
		return nil, fmt.Errorf("empty: %w", ErrMessage)
	}
	r := fields.Reader{Data: b[1:]}
	var m Message
	switch b[0] {
	case kindHello:
		m = Hello{r.ShortText()}
	case kindHere:
		m = Here{readTerm(&r)}
	case kindClaim:
		m = Claim{readTerm(&r), r.Fixed(1) != 0, r.ShortText()}
	case kindGranted:
		m = Granted{readTerm(&r), r.Fixed(8)}
	case kindClose:
		m = Close{readTerm(&r)}
	default:
		return nil, fmt.Errorf("kind %d: %w", b[0], ErrMessage)
	}
	if r.Err != nil {
		return nil, fmt.Errorf("kind %d is cut short after %d bytes: %w", b[0], len(b), ErrMessage)
	}
	return m, nil
}

// AppendTerm encodes t behind dst.
func AppendTerm(dst []byte, t Term) []byte {
	return fields.AppendNode(binary.BigEndian.AppendUint64(dst, t.N), t.Node)
}

// CutTerm takes a term off the front of b; false if it is cut short.
func CutTerm(b []byte) (t Term, rest []byte, ok bool) {
	r := fields.Reader{Data: b}
	t = readTerm(&r)
	return t, r.Data, r.Err == nil
}

// CutNode takes a node off the front of b; false if it is cut short.
func CutNode(b []byte) (id member.ID, rest []byte, ok bool) {
	r := fields.Reader{Data: b}
	id = r.Node()
	return id, r.Data, r.Err == nil
}

func readTerm(r *fields.Reader) Term { return Term{N: r.Fixed(8), Node: r.Node()} }
