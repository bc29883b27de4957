package postgres

import (
	"math"
	"sort"
)

// An idRange includes both of its ends.
type idRange struct{ first, last int64 }

// idRanges are sorted and disjoint. Their methods do not change them.
type idRanges []idRange

var allIDs = idRanges{{0, math.MaxInt64}}

const (
	maxRanges = 2048
	rangeGap  = 16 // reading this many deleted rows costs about as much as another index lookup
)

// from returns the part that is not below id.
func (s idRanges) from(id int64) idRanges {
	rest := append(idRanges(nil), s[sort.Search(len(s), func(i int) bool { return s[i].last >= id }):]...)
	if len(rest) > 0 {
		rest[0].first = max(rest[0].first, id)
	}
	return rest
}

func (s idRanges) contains(id int64) bool {
	i := sort.Search(len(s), func(i int) bool { return s[i].last >= id })
	return i < len(s) && s[i].first <= id
}

// narrow returns ranges that include what s includes outside r, and the ascending ids within r.
// r must end below the last range's end.
func (s idRanges) narrow(r idRange, ids []int64) idRanges {
	if r.last < r.first {
		return s
	}
	var next idRanges
	for _, old := range s {
		if old.first < r.first {
			next = append(next, idRange{old.first, min(old.last, r.first-1)})
		}
	}
	for _, id := range ids {
		if id >= r.first && id <= r.last {
			next = append(next, idRange{id, id})
		}
	}
	next = append(next, s.from(r.last+1)...)
	for gap := int64(rangeGap); ; gap *= 2 {
		merged := next[:1]
		for _, one := range next[1:] {
			if end := &merged[len(merged)-1].last; one.first-*end <= gap {
				*end = one.last
			} else {
				merged = append(merged, one)
			}
		}
		if next = merged; len(next) <= maxRanges {
			return append(idRanges(nil), next...) // frees the long slice
		}
	}
}
