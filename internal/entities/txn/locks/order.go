package locks

import (
	"cmp"
	"slices"
)

// An Order is an order of locks. It lists the types that follow all others. Types that it does not
// list are ordered by name, and the entities of a type by ID. It is immutable.
type Order []string

// Compare returns a negative number if a is locked before b.
func (o Order) Compare(a, b Key) int {
	if a.Type == b.Type {
		return cmp.Compare(a.ID, b.ID)
	}
	return cmp.Or(cmp.Compare(slices.Index(o, a.Type), slices.Index(o, b.Type)), cmp.Compare(a.Type, b.Type))
}

// Equal reports whether two orders are the same.
func (o Order) Equal(other Order) bool { return slices.Equal(o, other) }
