package member

import "slices"

// A Set is a list of nodes in the order of [ID.Compare], without repeats. Add and Remove change it in place.
type Set []ID

// Has reports whether id is in the set.
func (s Set) Has(id ID) bool {
	_, ok := slices.BinarySearchFunc(s, id, ID.Compare)
	return ok
}

// Add inserts id unless it is there.
func (s *Set) Add(id ID) {
	if i, ok := slices.BinarySearchFunc(*s, id, ID.Compare); !ok {
		*s = slices.Insert(*s, i, id)
	}
}

// Remove deletes id, and reports whether it was there.
func (s *Set) Remove(id ID) bool {
	i, ok := slices.BinarySearchFunc(*s, id, ID.Compare)
	if ok {
		*s = slices.Delete(*s, i, i+1)
	}
	return ok
}
