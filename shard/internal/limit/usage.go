package limit

import (
	"sync/atomic"
)

// A Usage counts an entity's messages, up to maxUses per Share. An unused Share stays full.
type Usage struct{ atomic.Uint32 }

// A Share is the bit offset of one limiter's counter.
type Share uint8

// Special shares.
const (
	OwnShare  Share = 0  // of the type's own limiter
	PoolShare Share = 16 // of its pool's

	shareMask = 1<<16 - 1
	allFull   = maxUses<<OwnShare | maxUses<<PoolShare
)

// Start clears the shares of ls.
func (t *Usage) Start(ls []*Limiter) {
	n := uint32(allFull)
	for _, l := range ls {
		n &^= shareMask << l.share
	}
	t.Store(n)
}

// Take empties a share and returns what was in it.
func (t *Usage) Take(s Share) uint32 {
	return t.And(^(uint32(shareMask) << s)) >> s & shareMask
}

// add counts one more than n in the shares that are not full. It is apart, so that
// the look which finds all full is part of its callers.
//
//go:noinline
func (t *Usage) add(n uint32) {
	for _, s := range [...]Share{OwnShare, PoolShare} {
		if n>>s&shareMask < maxUses {
			n += 1 << s
		}
	}
	t.Store(n)
}

// Count records one message. It is exact for one sender at a time, and writes nothing if no
// limiter reads it.
func (t *Usage) Count() {
	if n := t.Load(); n != allFull {
		t.add(n)
	}
}
