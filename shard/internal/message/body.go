package message

import (
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/shard/internal/budget"
	"github.com/troupe-go/troupe/wire"
)

// A Body is a user's message whose Go type is hidden, so that the code which routes it is compiled
// once. Bodies are pooled, because a struct in an interface value would be allocated for every message.
//
// A successful Deliver or Inject consumes a body, as does Recycle, and it must not be used
// afterwards. A body that is never consumed is garbage collected.
type Body interface {
	Value() any                // returns the message itself, which may allocate
	Name() string              // returns the result of its method MessageName, if it has one
	Size() int                 // estimates the encoded size
	Tracker() askstate.Tracker // is zero for a tell
	OrderKey() (key int64, ok bool)
	Append(dst []byte) ([]byte, wire.Pending, error)
	Deliver(to *cell.Core, r extension.Receipt) error
	Inject(into *cell.Core, r extension.Receipt) bool // delivers to a cell that is draining
	Recycle()
}

// A Tag is a message's metadata, and its receipt if it has no other. A nil tag is none.
type Tag struct{ Metadata observe.Metadata }

// NewTag returns nil for empty metadata.
func NewTag(md observe.Metadata) *Tag {
	if md == "" {
		return nil
	}
	return &Tag{md}
}

// TagOf returns the metadata that a receipt carries.
func TagOf(r extension.Receipt) *Tag {
	if c, ok := r.(observe.Carrier); ok {
		md, _ := c.Carried()
		return NewTag(md)
	}
	return nil
}

// Handled implements extension.Receipt.
func (*Tag) Handled() {}

// Carried implements observe.Carrier.
func (t *Tag) Carried() (m observe.Metadata, durable bool) {
	if t == nil {
		return "", false
	}
	return t.Metadata, false
}

// Large is the size from which a message is charged to the budget even in a local mailbox, whose own
// limit only counts messages.
const Large = 4 << 10

// A Deposit is the receipt of a large local message. It keeps the message charged until it is handled.
type Deposit struct {
	*Tag
	Size int

	budget *budget.Budget
	id     string
}

// Handled implements extension.Receipt.
func (d *Deposit) Handled() { d.budget.Give(d.id, d.Size) }
