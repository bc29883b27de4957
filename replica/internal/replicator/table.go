package replicator

import (
	"cmp"
	"math"
	"slices"
)

const (
	fanout   = 16
	leafSize = 64
)

// A table is a trie of entries by key hash. Each node has the sum of the digests below it, so the
// table is also a Merkle tree.
type table struct {
	lo, hi   uint64
	sum      uint64
	count    int
	children *[fanout]table
	slots    []slot // of a leaf, sorted by hash
}

// A slot repeats the hash so that a search does not touch the entries.
type slot struct {
	hash uint64
	*Entry
}

func newTable() *table { return &table{hi: math.MaxUint64} }

// width returns the size of each of the fanout parts of a range.
func width(lo, hi uint64) uint64 { return (hi-lo)/fanout + 1 }

func (t *table) child(hash uint64) *table { return &t.children[(hash-t.lo)/width(t.lo, t.hi)] }

func (t *table) search(hash uint64) int {
	i, _ := slices.BinarySearchFunc(t.slots, hash, func(e slot, h uint64) int { return cmp.Compare(e.hash, h) })
	return i
}

// replace exchanges two entries with the given hash. Either may be nil.
func (t *table) replace(hash uint64, old, fresh *Entry) {
	if old != nil {
		t.sum, t.count = t.sum-old.digest, t.count-1
	}
	if fresh != nil {
		t.sum, t.count = t.sum+fresh.digest, t.count+1
	}
	if t.children != nil {
		t.child(hash).replace(hash, old, fresh)
		if t.count < leafSize/2 {
			for _, e := range t.list(t.lo, t.hi) {
				t.slots = append(t.slots, slot{e.hash, e})
			}
			t.children = nil
		}
		return
	}
	switch i := slices.Index(t.slots, slot{hash, old}); {
	case old == nil:
		t.slots = slices.Insert(t.slots, t.search(hash), slot{hash, fresh})
	case fresh == nil:
		t.slots = slices.Delete(t.slots, i, i+1)
	default:
		t.slots[i].Entry = fresh
	}
	if t.count > leafSize && t.lo < t.hi {
		t.split()
	}
}

func (t *table) split() {
	t.children = new([fanout]table)
	w := width(t.lo, t.hi)
	for i := range uint64(fanout) {
		t.children[i] = table{lo: t.lo + i*w, hi: t.lo + i*w + w - 1}
	}
	for _, e := range t.slots {
		t.child(e.hash).replace(e.hash, nil, e.Entry)
	}
	t.slots = nil
}

// each visits the entries of a range in order until f returns false. f must not change the table.
func (t *table) each(lo, hi uint64, f func(*Entry) bool) bool {
	if t.children == nil {
		for _, e := range t.slots[t.search(lo):] {
			if e.hash > hi {
				break
			}
			if !f(e.Entry) {
				return false
			}
		}
		return true
	}
	for c := t.child(max(lo, t.lo)); c.each(lo, hi, f); c = t.child(c.hi + 1) {
		if c.hi >= min(hi, t.hi) {
			return true
		}
	}
	return false
}

func (t *table) list(lo, hi uint64) (entries []*Entry) {
	t.each(lo, hi, func(e *Entry) bool { entries = append(entries, e); return true })
	return entries
}

func (t *table) summarize(lo, hi uint64) (sum uint64, count int) {
	switch {
	case hi < t.lo || lo > t.hi:
	case lo <= t.lo && t.hi <= hi:
		return t.sum, t.count
	case t.children == nil:
		t.each(lo, hi, func(e *Entry) bool { sum, count = sum+e.digest, count+1; return true })
	default:
		for i := range t.children {
			s, n := t.children[i].summarize(lo, hi)
			sum, count = sum+s, count+n
		}
	}
	return sum, count
}
