// Package window has the numbered windows of a flow, and the buffer that puts messages in order.
//
// The messages of one sender are numbered from 1. An [Out] is the sender's end, and keeps each until it
// is confirmed. An [In] is the receiver's end. Each message names its predecessor among those that the
// sender still keeps. The receiver therefore notices a gap at once, and only has to remember how far it is.
//
// All of it is plain data, without a clock, I/O or a goroutine.
package window

import "slices"

// A Range is the numbers from Lo to Hi, both included.
type Range struct{ Lo, Hi uint64 }

// A Set is numbers, as few ranges as possible, in order. The zero Set is empty.
type Set struct{ ranges []Range }

// find gives the first range that ends at n or behind it.
func (s *Set) find(n uint64) int {
	if last := len(s.ranges) - 1; last >= 0 && s.ranges[0].Hi < n && s.ranges[last].Hi < n {
		return last + 1
	}
	i, _ := slices.BinarySearchFunc(s.ranges, n, func(r Range, n uint64) int {
		if r.Hi < n {
			return -1
		}
		return 1
	})
	return i
}

// Has tells whether n is in.
func (s *Set) Has(n uint64) bool {
	i := s.find(n)
	return i < len(s.ranges) && s.ranges[i].Lo <= n
}

// Add puts n in; adding in order costs nothing more than that.
func (s *Set) Add(n uint64) {
	i := s.find(n)
	if i < len(s.ranges) && s.ranges[i].Lo <= n {
		return
	}
	before := i > 0 && s.ranges[i-1].Hi+1 == n
	behind := i < len(s.ranges) && s.ranges[i].Lo == n+1
	switch {
	case before && behind:
		s.ranges[i-1].Hi = s.ranges[i].Hi
		s.ranges = slices.Delete(s.ranges, i, i+1)
	case before:
		s.ranges[i-1].Hi = n
	case behind:
		s.ranges[i].Lo = n
	default:
		s.ranges = slices.Insert(s.ranges, i, Range{n, n})
	}
}

// Remove takes n out and tells whether it was in.
func (s *Set) Remove(n uint64) bool {
	i := s.find(n)
	if i == len(s.ranges) || n < s.ranges[i].Lo {
		return false
	}
	switch r := &s.ranges[i]; {
	case r.Lo == r.Hi:
		s.ranges = slices.Delete(s.ranges, i, i+1)
	case r.Lo == n:
		r.Lo++
	case r.Hi == n:
		r.Hi--
	default:
		rest := Range{n + 1, r.Hi}
		r.Hi = n - 1
		s.ranges = slices.Insert(s.ranges, i+1, rest)
	}
	return true
}

// Len is how many numbers are in.
func (s *Set) Len() (n uint64) {
	for _, r := range s.ranges {
		n += r.Hi - r.Lo + 1
	}
	return n
}

// Without gives what of a range is not in the set.
func (s *Set) Without(r Range) (out []Range) {
	for i := s.find(r.Lo); r.Lo <= r.Hi && i < len(s.ranges) && s.ranges[i].Lo <= r.Hi; i++ {
		if in := s.ranges[i]; r.Lo < in.Lo {
			out = append(out, Range{r.Lo, in.Lo - 1})
		}
		r.Lo = s.ranges[i].Hi + 1
	}
	if r.Lo <= r.Hi {
		out = append(out, r)
	}
	return out
}
