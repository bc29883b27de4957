package wire

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
)

// A mapEntry is the place of an encoded key and value in a buffer.
type mapEntry struct {
	leading  uint64 // eight of its bytes, which decide most comparisons without reading the buffer
	from, to int
}

// leadingBytes pads data with zeros, which keeps the order of bytes.Compare wherever two results differ.
func leadingBytes(data []byte) uint64 {
	var first [8]byte
	copy(first[:], data)
	return binary.BigEndian.Uint64(first[:])
}

// sortEntries orders entries by their bytes. They all agree before offset, and leading has the bytes from there on.
//
// Sorting is most of the time that a large map takes to encode. So a long list is first divided by one byte.
func sortEntries(entries []mapEntry, data []byte, offset int) {
	const short, deepest = 48, 64
	if len(entries) > short && offset < deepest {
		sortByByte(entries, data, offset)
		return
	}
	slices.SortFunc(entries, func(a, b mapEntry) int {
		if a.leading != b.leading {
			return cmp.Compare(a.leading, b.leading)
		}
		return bytes.Compare(data[a.from:a.to], data[b.from:b.to])
	})
}

// sortByByte is a function of its own, so that a small map does not need its large stack frame.
func sortByByte(entries []mapEntry, data []byte, offset int) {
	begin := 0
	for _, end := range divide(entries, 56-8*(offset%8)) {
		part := entries[begin:end]
		for i := 0; offset%8 == 7 && i < len(part); i++ {
			part[i].leading = leadingBytes(data[min(part[i].from+offset+1, part[i].to):part[i].to])
		}
		begin = end
		if len(part) > 1 {
			sortEntries(part, data, offset+1)
		}
	}
}

// divide groups entries in place by one byte of leading, and returns where each group ends.
func divide(entries []mapEntry, shift int) (ends [256]int) {
	for _, e := range entries {
		ends[byte(e.leading>>shift)]++
	}
	var next [256]int
	for b, sum := 0, 0; b < len(ends); b++ {
		next[b], sum = sum, sum+ends[b]
		ends[b] = sum
	}
	for b := range ends {
		for next[b] < ends[b] {
			belongs := byte(entries[next[b]].leading >> shift)
			entries[next[b]], entries[next[belongs]] = entries[next[belongs]], entries[next[b]]
			next[belongs]++
		}
	}
	return ends
}
